// Command kith-openstack manages the servers, volumes and objects of a project in an OpenStack cloud.
// "kith-openstack help" lists the commands.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/kith-go/kith/internal/base/redact"
	"github.com/kith-go/kith/openstack"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // so that a second signal ends the process at once
	os.Exit(run(ctx, os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}

// run executes a command line and returns its exit code: 1 if the command failed, 2 if the command line is wrong.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	a := &app{stdin: stdin, stdout: stdout, stderr: stderr}
	root := a.root()
	root.SetArgs(args)
	root.SetIn(stdin)
	root.SetOut(stdout)
	root.SetErr(stderr)
	if err := root.ExecuteContext(ctx); err != nil {
		err = redact.Error(err)
		fmt.Fprintln(stderr, "kith-openstack:", strings.TrimPrefix(strings.TrimPrefix(err.Error(), "openstack: "), "cluster: "))
		if a.running {
			return 1
		}
		return 2
	}
	return 0
}

// app is the state that the commands share.
type app struct {
	stdin          io.Reader
	stdout, stderr io.Writer
	running        bool // the command line was accepted

	opts    openstack.Options
	timeout time.Duration
	asJSON  bool

	// These fields belong to the running command.
	ctx    context.Context
	client *openstack.Client
}

func (a *app) root() *cobra.Command {
	root := &cobra.Command{
		Use:   "kith-openstack",
		Short: "Manage servers, volumes and objects in an OpenStack cloud",
		Long: `Manage servers, volumes and objects in an OpenStack cloud.

The credentials are those of the openstack command: an entry of clouds.yaml, which --cloud or the
variable OS_CLOUD names, or the variables of an openrc file.`,
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	root.SetFlagErrorFunc(flagError)

	flags := root.PersistentFlags()
	flags.StringVar(&a.opts.Cloud, "cloud", "", "the entry of clouds.yaml to use")
	flags.StringVar(&a.opts.Region, "region", "", "the region to use")
	flags.DurationVar(&a.timeout, "timeout", 0, "give up after this time, for example 30s (default: after a minute without an answer)")
	flags.BoolVar(&a.asJSON, "json", false, "print one JSON object per line")
	root.AddCommand(
		group("server", "Virtual machines", a.serverList(), a.serverCreate(), a.serverDelete()),
		group("image", "Disk images", a.imageList()),
		group("flavor", "Sizes of servers", a.flavorList()),
		group("volume", "Virtual disks", a.volumeList(), a.volumeCreate(), a.volumeDelete()),
		group("container", "Containers for objects", a.containerList(), a.containerCreate(), a.containerDelete()),
		group("object", "Files in containers", a.objectList(), a.objectUpload(), a.objectDownload(), a.objectCopy(), a.objectDelete()),
		group("cdn", "Containers in the content delivery network", a.cdnList(), a.cdnEnable(), a.cdnDisable()),
		group("cluster", "Peers, floating IPs and backups of kith's clusters", a.clusterPeers(), a.clusterFollow(), a.clusterContacts(), a.clusterAssociate(),
			a.clusterBackup(), a.clusterBackups(), a.clusterFetch()),
	)
	return root
}

// flagError describes a wrong flag without its value, which may be a password, as in -pPASSWORD.
func flagError(_ *cobra.Command, err error) error {
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok && unknown.GetSpecifiedShortnames() != "" {
		return fmt.Errorf("unknown flag: -%c", unknown.GetSpecifiedShortnames()[0])
	}
	if invalid, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
		flag := invalid.GetFlag()
		return fmt.Errorf("invalid value for --%s (%s)", flag.Name, flag.Usage)
	}
	if _, ok := errors.AsType[*pflag.InvalidSyntaxError](err); ok {
		return errors.New("bad flag syntax: want --NAME or --NAME=VALUE")
	}
	return err
}

func group(use, short string, commands ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short}
	cmd.AddCommand(commands...)
	return cmd
}

// command returns a command that logs in and calls run with its arguments.
func (a *app) command(use, short string, args cobra.PositionalArgs, run func(args []string) error) *cobra.Command {
	return &cobra.Command{Use: use, Short: short, Args: args, RunE: func(cmd *cobra.Command, args []string) error {
		a.running = true
		a.ctx = cmd.Context()
		if a.timeout > 0 {
			var cancel context.CancelFunc
			a.ctx, cancel = context.WithTimeout(a.ctx, a.timeout)
			defer cancel()
		}
		var err error
		if a.client, err = openstack.Login(a.ctx, a.opts); err != nil {
			return err
		}
		defer a.client.Close()
		return run(args)
	}}
}

// each returns a function to pass to command. That function calls run with each argument, until a
// call fails.
func each(a *app, run func(client *openstack.Client, ctx context.Context, arg string) error) func([]string) error {
	return func(args []string) error {
		for _, arg := range args {
			if err := run(a.client, a.ctx, arg); err != nil {
				return err
			}
		}
		return nil
	}
}

// printList prints a table with the columns that row returns, or JSON. The words of header are the titles.
func printList[T any](a *app, items iter.Seq2[T, error], header string, row func(T) []any) error {
	table := tabwriter.NewWriter(a.stdout, 0, 0, 2, ' ', 0)
	if !a.asJSON {
		fmt.Fprintln(table, strings.ReplaceAll(header, " ", "\t"))
	}
	for item, err := range items {
		if err != nil {
			table.Flush()
			return err
		}
		if a.asJSON {
			if err := json.NewEncoder(a.stdout).Encode(item); err != nil {
				return err
			}
			continue
		}
		fmt.Fprintln(table, strings.Join(columns(row(item)), "\t"))
	}
	return table.Flush()
}

func columns(values []any) []string {
	var columns []string
	for _, value := range values {
		if t, ok := value.(time.Time); ok {
			value = t.Local().Format(time.DateTime)
		}
		columns = append(columns, fmt.Sprint(value))
	}
	return columns
}

// printItem prints the item that a command has created, as one value or as JSON.
func (a *app) printItem(item, value any) error {
	if a.asJSON {
		return json.NewEncoder(a.stdout).Encode(item)
	}
	_, err := fmt.Fprintln(a.stdout, value)
	return err
}
