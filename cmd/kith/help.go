package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// addBuiltinCommands adds cobra's commands help and completion. It changes both to reject the name
// of a command that does not exist, so that scripts can test for a command.
func addBuiltinCommands(root *cobra.Command) {
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()

	help, _, _ := root.Find([]string{"help"})
	help.Args = func(_ *cobra.Command, args []string) error {
		found, rest, err := root.Find(args)
		if err == nil && found.HasSubCommands() {
			err = cobra.NoArgs(found, rest)
		}
		return err
	}
	addManualFlag(help)

	completion, _, _ := root.Find([]string{"completion"})
	completion.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	flagsFirst(completion)
}

// plainSwitches makes the help of all commands show switches as showPlainly does.
func plainSwitches(root *cobra.Command) {
	usage := root.UsageFunc()
	root.SetUsageFunc(func(cmd *cobra.Command) error {
		cmd.LocalFlags().VisitAll(showPlainly)
		cmd.InheritedFlags().VisitAll(showPlainly)
		return usage(cmd)
	})
}

// showPlainly makes the help print a switch as "--json", not "--json[=true|false]". It hides the
// method IsBoolFlag, by which pflag decides that.
func showPlainly(f *pflag.Flag) {
	if f.Value.Type() == "bool" {
		f.Value = struct{ pflag.Value }{f.Value}
	}
}

func exitCodesTopic() *cobra.Command {
	var text strings.Builder
	text.WriteString("Every kith command ends with one of these codes:\n\n")
	for _, c := range exitCodes {
		fmt.Fprintf(&text, "  %3d  %-13s %s\n", c.code, c.short, c.about)
	}
	text.WriteString("\nIf \"kith lock\" or \"kith run\" has started a command, kith ends with its exit code, or\n" +
		"128+n if signal n ended it. If the code is kith's own, a line on standard error says why.\n" +
		"It begins with \"kith: \".")
	return &cobra.Command{Use: "exit-codes", Short: "exit codes and their meaning", Long: text.String()}
}

func flagsTopic() *cobra.Command {
	return &cobra.Command{Use: "flags", Short: "how to write flags", Long: `These rules apply to every command:

  * Long flags take one dash or two: -json is --json.
  * Values follow as -api host:port or -api=host:port.
  * Flags may stand anywhere: "kith -json nodes" is "kith nodes --json".
  * "--" ends the flags; what follows are arguments. A negative number needs none if it is
    a VALUE, a DELTA or a BODY.
  * Everything after the name of a command that "lock", "run" or "serve" starts belongs to
    that command.
  * "-" as a file name is standard input, or standard output for --output.
  * Times take a unit: 500ms, 30s, 10m, 1h, 7d. A number alone is in milliseconds.
  * Sizes are in bytes, or take a unit: K, M, G and T are powers of 1000; Ki, Mi, Gi and
    Ti are powers of 1024. A "B" may follow.
  * --tag, --label and --header take one key=value. Repeat the flag for more.`}
}

func environmentTopic() *cobra.Command {
	return &cobra.Command{Use: "environment", Short: "environment variables and files", Long: `Variables that kith reads:

  KITH_STANDALONE    1 lets kith agent form a cluster of one, like --standalone
  PEERS_PATH         the peers file, searched before all other paths
  PEERS_SYNC_URL     where an agent and "kith peers sync" fetch the list of peers
  PEERS_SYNC_APIKEY  the key for that server, if any, sent as X-Api-Key
  PEERS_SYNC_TOKEN   the token for that server, if any, sent as "Authorization: Bearer"
  KITH_KEY_FILE      the file with the cluster key, instead of "key" beside the peers file
  KITH_MAINTENANCE   if set, an agent starts no node and only waits, so that "restore",
                     "recover" and "reset" can run in its container; false, no, off and 0
                     count as not set
  KITH_API           the agent that commands ask, host:port, a URL or unix:PATH; several
                     with commas: if one cannot be reached, the next one is asked.
                     Default: this user's node on this machine, else that of the only
                     service in /var/lib, else 127.0.0.1:2033
  KITH_NODE          without KITH_API, the name of this user's node that commands ask
  KITH_CA_FILE       the certificates to trust for an agent that uses TLS
  KITH_TOKEN_FILE    the file with the token for the agent; not needed for this user's own
  KITH_NAME          the name of holders and members that "lock", "run" and "join" use,
                     default the host's name
  KITH_CLIENT_ID     the client whose entries "owners", "members" and "explain" mark as *
  KITH_FENCE         what --if-held requires to be held
  STATE_DIRECTORY    where agents keep their state, each in CLUSTER/NAME; set by systemd.
                     Default: /var/lib/kith for root
  XDG_STATE_HOME     other users' agents keep their state in kith/ there, default
                     ~/.local/state
  NOTIFY_SOCKET      where an agent reports its state; set by systemd, like WATCHDOG_USEC
                     and WATCHDOG_PID. Commands that kith runs get none of the three
  NO_COLOR           no colours, if set; there are none outside a terminal

Variables that "kith lock" and "kith run" set for the commands that they run: KITH_API,
and KITH_TOKEN_FILE if there is a token; KITH_CLIENT_ID and KITH_NAME, so that kith
commands in a script mark the script's own entries; and

  KITH_LOCK          the lock
  KITH_GROUP         the group
  KITH_TOKEN         the fencing token, a number that grows with each holder
  KITH_FENCE         the fence, such as lock:NAME:TOKEN; under nested commands, one line
                     for each, the outermost first
  KITH_RANK          the member's rank in the group, 0 for the leader
  KITH_LEADER        the name of the leader
  KITH_LEADER_TOKEN  the leader's token, which changes with the leader
  KITH_ANCESTOR      a random text, by which kith finds the descendants of the command

"kith serve" sets KITH_API and KITH_TOKEN_FILE, and

  KITH_FUNCTION      the name of the function
  KITH_CALLER        the node that calls it
  KITH_CALLER_CLIENT the ZeroMQ client that calls it, in place of a node

"kith shards run" sets KITH_API, KITH_TOKEN_FILE, KITH_TOKEN and KITH_FENCE, and

  KITH_SHARDS        the name of the set
  KITH_SHARD         the number of the shard, from 0
  KITH_SHARD_COUNT   the number of shards in the set
  KITH_SHARD_KEY     for --on-call, the key; KITH_CALLER is set, too

Files: "kith peers path --verbose" lists where kith looks for the peers file. The cluster
key is in a file named "key" beside it, which other users must not be able to read.`}
}
