package messaging

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/base/textfile"
)

const (
	// clientsVariable names further clients, separated by commas or line ends.
	clientsVariable = "KITH_MESSAGE_CLIENTS"
	// maxClientName is the longest name of a client, in bytes.
	maxClientName = 255
)

// allowedClients returns the configured clients, followed by the clients in clientsVariable.
func allowedClients(configured []string) ([]string, error) {
	clients := slices.Clone(configured)
	for item := range strings.FieldsFuncSeq(os.Getenv(clientsVariable), func(r rune) bool { return r == ',' || r == '\n' }) {
		// Docker's --env-file keeps quotes.
		switch name := strings.Trim(textfile.Trim(item), `"'`); {
		case len(name) > maxClientName:
			return nil, fmt.Errorf("kith: $%s: the name %.40q has more than %d bytes", clientsVariable, name, maxClientName)
		case name != "":
			clients = append(clients, name)
		}
	}
	return clients, nil
}
