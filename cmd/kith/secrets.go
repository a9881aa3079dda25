package main

import (
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/kith-go/kith/internal/base/redact"
)

// Users paste keys and tokens where paths and addresses belong, and errors of the system and of
// cobra quote what they were given. This file keeps such input off standard error.

// locationVariables are the environment variables that hold a path or an address.
var locationVariables = []string{"KITH_API", "KITH_CA_FILE", "KITH_KEY_FILE", "KITH_TOKEN_FILE", "PEERS_PATH", "PEERS_SYNC_URL"}

// dataFlags hold the user's data, in which random text is normal.
var dataFlags = []string{"data", "description", "exec", "header", "prefix", "start", "stop"}

// nameFlags hold public names, which are often the IDs of machines. Messages must show them.
var nameFlags = []string{"bootstrap-voters", "cluster", "founders", "hostname", "leader-of", "name", "node", "peer"}

// urlFlags hold a URL with credentials, which may have been made by "kith keygen".
var urlFlags = []string{"redis", "url"}

// flagValue is a flag as it was given on the command line.
type flagValue struct{ name, value string }

// flagValues returns the flags in normalised args that have a value, including unknown flags that
// are written with "=".
func flagValues(root *cobra.Command, args []string) (all []flagValue) {
	for i := 0; i < len(args) && args[i] != "--"; i++ {
		if !strings.HasPrefix(args[i], "-") {
			continue
		}

		name, value, hasValue := strings.Cut(strings.TrimLeft(args[i], "-"), "=")
		flag := root.Flags().Lookup(name)
		if len(name) == 1 {
			flag = root.Flags().ShorthandLookup(name)
		}
		if !hasValue && flag != nil && flag.NoOptDefVal == "" && i+1 < len(args) {
			i++
			value = args[i]
		}

		if value != "" && !slices.Contains(dataFlags, name) {
			all = append(all, flagValue{name, value})
		}
	}
	return all
}

// checkInputs records the flags and variables that messages may quote. It refuses a cluster key in a
// flag, before that becomes the name of a file or is sent to a DNS server.
func (a *app) checkInputs(root *cobra.Command, args []string) error {
	for _, name := range locationVariables {
		a.inputs = append(a.inputs, a.getenv(name))
	}

	for _, flag := range flagValues(root, args) {
		if redact.HasKey(withoutCredentials(flag)) {
			return usageError(fmt.Errorf("the value of --%s is a secret key: save it in a file, and give the path of that file", flag.name))
		}
		if !slices.Contains(nameFlags, flag.name) {
			a.inputs = append(a.inputs, flag.value)
		}
	}
	return nil
}

// withoutCredentials returns the value of a flag without the parts where a secret is expected: the
// user, password and query of a URL.
func withoutCredentials(flag flagValue) string {
	u, err := url.Parse(strings.TrimSpace(flag.value))
	if err != nil || u.Scheme == "" || !slices.Contains(urlFlags, flag.name) {
		return flag.value
	}

	u.User, u.RawQuery = nil, ""
	return u.String()
}

// suspectArguments adds all of args to the inputs if err shows that an argument is in the wrong
// place. Otherwise arguments are the names of keys and locks, which may well be random.
func (a *app) suspectArguments(err error, args []string) {
	_, usage := errors.AsType[wrongUsage](err)
	_, path := errors.AsType[*fs.PathError](err)
	if !usage && !path {
		return
	}

	for _, arg := range args {
		switch {
		case !strings.HasPrefix(arg, "-"):
			a.inputs = append(a.inputs, arg)
		case len(arg) > 2 && arg[1] != '-': // a value after a short flag, as in -tTOKEN
			a.inputs = append(a.inputs, arg[2:])
		}
	}
}

// withoutSecrets returns a message without cluster keys, credentials in URLs, and inputs that look
// like tokens.
func (a *app) withoutSecrets(message string) string {
	for _, input := range a.inputs {
		message = redact.Replace(message, input, redact.Value(input))

		// Lists and pairs are also quoted in parts.
		for part := range strings.FieldsFuncSeq(input, func(r rune) bool { return r == ',' || r == '\n' || r == '=' }) {
			part = strings.TrimSpace(part)
			message = redact.Replace(message, part, redact.Value(part))
		}
	}
	return redact.Text(message)
}
