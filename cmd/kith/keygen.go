package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/base/safefile"
	"github.com/kith-go/kith/internal/net/secret"
)

// keyOutput is where a command writes a key.
type keyOutput struct {
	path  string // "" or "-" for standard output
	force bool
}

func (o *keyOutput) add(f *pflag.FlagSet) {
	f.StringVarP(&o.path, "output", "o", "", "write to this `file`, mode 0600, instead of standard output")
	f.BoolVar(&o.force, "force", false, "replace the file if it exists")
}

func (o *keyOutput) toFile() bool { return o.path != "" && o.path != "-" }

func (a *app) keygenCommand() *cobra.Command {
	var o keyOutput
	var rotate bool
	cmd := &cobra.Command{
		Use:     "keygen",
		GroupID: groupFile,
		Short:   "generate a cluster key",
		Long: `Prints a new cluster key. The key authenticates the nodes of a cluster to each other, and
encrypts gossip and all other traffic between them.

Store it in a file named "key" beside the peers.json of every node, readable by its owner
only (mode 0600, as with --output), or name the file in $KITH_KEY_FILE. All nodes of a
cluster need the same key.

--rotate changes the key of a running cluster, in three steps, each of which you copy to
all nodes before the next. The nodes accept a new key, then they use it, and then the
former one is removed. ZeroMQ clients need new keys before that last step. The command
says so, and names the clients if it can reach an agent.`,
		Example: `  kith keygen --output key          beside peers.json; then copy it to the other nodes
  kith keygen --output key --rotate
  kith keygen | ssh bravo 'umask 077; cat > /etc/kith/key'`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if rotate {
				return a.rotateKey(cmd.Context(), o)
			}
			key := kith.NewKey()
			if !o.toFile() {
				return a.print(map[string]string{"key": key}, func() { a.say("%s", key) })
			}
			if err := writeKey(o, key); err != nil {
				return err
			}
			return a.print(map[string]string{"path": o.path}, func() {
				a.say("wrote a new cluster key to %s; every node of the cluster needs it", o.path)
			})
		},
	}
	cmd.AddCommand(a.keygenCurveCommand())
	cmd.Flags().BoolVar(&rotate, "rotate", false, "take the next step of a change of the key in the file of --output")
	o.add(cmd.Flags())
	return cmd
}

// rotateKey takes the next step of a change of the cluster's key.
func (a *app) rotateKey(ctx context.Context, o keyOutput) error {
	if !o.toFile() {
		return usageError(errors.New("--rotate changes the file with the key: name it with --output"))
	}
	key, err := secret.Load(o.path)
	if err != nil {
		return fmt.Errorf("--output: %w", err)
	}
	next, step := key.Rotate()
	if err := safefile.Replace(o.path, []byte(next.Text()+"\n"), 0); err != nil {
		return fmt.Errorf("writing the key file: %w", err)
	}

	clients := a.clientsOfKey(ctx, key)
	result := struct {
		Path    string   `json:"path"`
		Step    int      `json:"step"`
		Clients []string `json:"clients,omitempty"` // those that are known to need new keys
	}{o.path, step, clients}
	return a.print(result, func() {
		a.say("step %d of 3: with this file, nodes %s", step,
			[]string{"accept a new key as well", "use the new key, and accept the former one", "have only the new key"}[step-1])
		a.say("copy it to all nodes, and restart them one after another%s", either(step < 3, "; then run this command again", ""))

		who := either(len(clients) > 0, "the ZeroMQ clients "+strings.Join(clients, ", "), "any ZeroMQ clients (see `kith clients`)")
		if step == 1 {
			a.say("step 3 will lock out %s, unless they get new keys after step 2", who)
			return
		}
		a.say("%s, give %s new keys, or step 3 locks them out:", either(step == 2, "after these restarts", "before you copy it"), who)
		a.say("  those of `kith clients add` need only KITH_SERVER_KEY='%s'", next.CurveServer().Public)
		a.say("  those in the nodes' settings need all keys of `kith keygen curve NAME --key-file %s`", o.path)
	})
}

// clientsOfKey returns the names of the ZeroMQ clients of the cluster that has this key. It returns
// none if no agent of that cluster answers soon, because keys are often changed on other machines.
func (a *app) clientsOfKey(ctx context.Context, key clusterkey.Key) (names []string) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()

	c, err := a.client()
	if err != nil {
		return nil
	}
	defer c.Close()

	list, _ := c.MessageClients(ctx) // empty after an error
	for _, each := range key.All() {
		if each.CurveServer().Public == list.ServerKey {
			for _, client := range list.Clients {
				names = append(names, client.Name)
			}
		}
	}
	return names
}

// curveKeys is what a program needs to connect to the message port.
type curveKeys struct {
	Server string `json:"server"`
	Public string `json:"public"`
	Secret string `json:"secret"`
}

// curveKeyFile is what --json prints if the keys go to a file. It omits the secret key.
type curveKeyFile struct {
	Path   string `json:"path"`
	Server string `json:"server"`
	Public string `json:"public"`
}

func (a *app) keygenCurveCommand() *cobra.Command {
	var o keyOutput
	var keyFile string
	cmd := &cobra.Command{
		Use:   "curve NAME",
		Short: "print the keys with which a program outside the cluster connects",
		Long: `Prints the three CURVE keys with which a ZeroMQ program that is not a peer connects to
the message port of any node: the cluster's public key, and the program's own public and
secret key. They are derived from the cluster key and NAME, so they are always the same.
Nodes accept the programs that $KITH_MESSAGE_CLIENTS or --message-client names. The
program itself does not need the cluster key. "kith clients add" admits a program without
these settings, and without a restart.

The output is shell assignments, with the variables that examples/python-client reads.`,
		Example: `  kith keygen curve reporter --output reporter.env
  ( set -a; . ./reporter.env; python3 client.py tcp://10.0.0.1:6000 call sum "1 2 3" )`,
		Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			if args[0] == "" || len(args[0]) > 255 {
				return usageError(errors.New("NAME must have 1 to 255 bytes"))
			}
			key, err := a.loadClusterKey(cmp.Or(keyFile, a.getenv("KITH_KEY_FILE")))
			if err != nil {
				return fmt.Errorf("the cluster key: %w; name its file with --key-file", err)
			}
			pair := key.CurveClient(args[0])
			return a.printCurveKeys(o, args[0], curveKeys{key.CurveServer().Public, pair.Public, pair.Secret})
		},
	}
	cmd.Flags().StringVar(&keyFile, "key-file", "", "`file` with the cluster key (default $KITH_KEY_FILE, else key beside the peers file)")
	o.add(cmd.Flags())
	return cmd
}

// printCurveKeys prints the keys of the client called name, or writes them to a file.
func (a *app) printCurveKeys(o keyOutput, name string, keys curveKeys) error {
	// Z85 has no single quotes.
	text := fmt.Sprintf("KITH_SERVER_KEY='%s'\nKITH_CLIENT_KEY='%s'\nKITH_CLIENT_SECRET='%s'", keys.Server, keys.Public, keys.Secret)
	if !o.toFile() {
		return a.print(keys, func() { a.say("%s", text) })
	}

	if err := writeKey(o, text); err != nil {
		return err
	}
	written := curveKeyFile{Path: o.path, Server: keys.Server, Public: keys.Public}
	return a.print(written, func() { a.say("wrote the keys of %s to %s", name, o.path) })
}

// loadClusterKey reads the key in file, or with "" the key that a node would use.
func (a *app) loadClusterKey(file string) (clusterkey.Key, error) {
	if file != "" {
		return secret.Load(file)
	}

	local := a.localFiles("")
	if local.FileErr != nil && !errors.Is(local.FileErr, fs.ErrNotExist) {
		return clusterkey.Key{}, local.FileErr
	}
	return secret.Load(local.Key.Path)
}

// checkFree returns an error if the key would replace a file without --force.
func (o *keyOutput) checkFree() error {
	if !o.toFile() {
		return nil
	}
	if _, err := os.Lstat(o.path); err == nil && !o.force {
		return fmt.Errorf("%s exists; the key in it may be in use, so it is replaced only with --force", o.path)
	} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("writing the key file: %w", err)
	}
	return nil
}

// writeKey stores text in a file that only its owner can read.
func writeKey(o keyOutput, text string) error {
	if err := o.checkFree(); err != nil {
		return err
	}
	if err := safefile.Replace(o.path, []byte(text+"\n"), 0o600); err != nil {
		return fmt.Errorf("writing the key file: %w", err)
	}
	return nil
}
