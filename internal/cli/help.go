package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// groupCommands assigns the top-level commands to the groups shown in the help. The first group holds all that a
// newcomer needs.
func groupCommands(root *cobra.Command) *cobra.Command {
	for _, g := range []struct{ title, names string }{
		{"Run a broker:", "serve ctl init"},
		{"MQTT clients (for any broker):", "pub sub rr key"},
		{"Test and monitor any broker:", "probe monitor check bench inspect compare"},
		{"Manage configuration and data files:", "config acl passwd store cluster"},
	} {
		root.AddGroup(&cobra.Group{ID: g.title, Title: g.title})
		for _, c := range root.Commands() {
			if slices.Contains(strings.Fields(g.names), c.Name()) {
				c.GroupID = g.title
			}
		}
	}
	return root
}

// serveUsage prints the help of serve. It lists only the common flags, because the full list has a flag for every
// setting.
func serveUsage(c *cobra.Command) error {
	common := pflag.NewFlagSet("", pflag.ContinueOnError)
	common.SortFlags = false
	const names = "init name tls-only key insecure login-link config data listen http-listen limits-memory log-level"
	for name := range strings.FieldsSeq(names) {
		common.AddFlag(c.Flags().Lookup(name))
	}
	_, err := fmt.Fprintf(c.OutOrStderr(), "Usage:\n  %s\n\nExamples:\n%s\n\nCommon flags:\n%s\nMost settings are also flags. `man "+
		"myelin-serve` and docs/reference/configuration.md list the settings.\n",
		c.UseLine(), c.Example, common.FlagUsagesWrapped(120))
	return err
}

// clientUsage prints the help of a client command. The flags are grouped, because there are many.
func clientUsage(c *cobra.Command) error {
	w := c.OutOrStderr()
	fmt.Fprintf(w, "Usage:\n  %s\n", c.UseLine())
	if c.Example != "" {
		fmt.Fprintf(w, "\nExamples:\n%s\n", c.Example)
	}
	titles, of := groups(c)
	for _, t := range titles {
		if text := of[t].FlagUsagesWrapped(120); text != "" {
			fmt.Fprintf(w, "\n%s:\n%s", t, text)
		}
	}
	if !isClient(c) { // `ctl pub` or `ctl sub`
		return nil
	}
	_, err := fmt.Fprintf(w, "\n`myelin help exit-codes` lists the exit codes. `myelin help client-config` explains "+
		"how to set flags in a file (qos for -q)\n"+
		"and in the environment (MYELIN_%s_QOS or MYELIN_QOS).\n", strings.ToUpper(c.Name()))
	return err
}

// mosquittoOnly returns the hint for a flag that only Mosquitto's clients have, or "".
func mosquittoOnly(flag string) string {
	switch flag {
	case "tls-engine", "tls-engine-kpass-sha1":
		return "hardware keys are not supported; use PEM or PKCS#12 files"
	case "psk", "psk-identity":
		return "use certificates: --cafile, --cert and --key, or --p12"
	}
	return ""
}

// helpTopics returns the help pages that are not about a command.
func helpTopics() []*cobra.Command {
	return []*cobra.Command{
		{Use: "exit-codes", Short: "Exit codes of the client commands", Long: codesText()},
		{Use: "client-config", Short: "Environment variables and the configuration file for the client commands", Long: settingsText},
		{Use: "format", Short: "Message output formats: -F, --json and --jq", Long: formatText},
		{Use: "mosquitto-tools", Short: "Using Myelin as mosquitto_pub, mosquitto_sub, mosquitto_rr and mosquitto_passwd", Long: toolsText},
	}
}

func codesText() string {
	var b strings.Builder
	b.WriteString("Exit codes of the client commands. They match Mosquitto's clients where an equivalent exists.\n\n")
	for _, e := range exitCodes() {
		fmt.Fprintf(&b, "  %3d  %s\n", e.code, e.what)
	}
	b.WriteString("\nMost errors are followed by a hint.\n`myelin serve`, `config` and `store` exit with 0, 1 or 2.")
	return b.String()
}

const settingsText = `Every flag of a client command can also be set in the environment and in a file.

Write the flag name in upper case, with _ in place of -: MYELIN_PUB_QOS is --qos of ` + "`myelin pub`" + `, and MYELIN_QOS
is --qos of every command that has it. Repeatable flags take one value per line. An empty value is ignored.

The file is YAML, with a section for each command, and an all section for every command. Keys are flag names, with
_ in place of -. Repeatable flags take a list:

  all:
    host: broker.example
    port: 8883
    cafile: /etc/ssl/broker.pem
    username: kitchen
    password_file: /etc/myelin/password
  pub:
    qos: 1
    user_property: [source=kitchen, unit=celsius]

The file is set by --config or MYELIN_CLIENT_CONFIG, or else client.yaml in the myelin directory under $XDG_CONFIG_HOME
(default ~/.config). All errors in it are reported together, with exit code 2.

The order of precedence is: the command line, MYELIN_PUB_QOS, MYELIN_QOS, the pub section, the all section. A setting
that conflicts with a higher-precedence one is ignored, such as host in the file with -L on the command line.

A password on the command line (-P, or in a URL) is removed from the process list immediately, but stays in the
shell history. Prefer --password-file, MYELIN_PASSWORD, or password in the file. The password of a private
key can only be set with --key-password-file, MYELIN_KEY_PASSWORD, or key_password.`

const toolsText = `When run through a link named after a Mosquitto tool, Myelin behaves like that tool: the same options, defaults,
standard output, exit codes, and option files, such as ~/.config/mosquitto_pub. Scripts work unchanged.

  ln -s "$(command -v myelin)" /usr/local/bin/mosquitto_pub

Differences:

- Messages on standard error, and the output of --help and --version, are worded differently.
- As in Mosquitto 2.1, -x selects MQTT 5, but it never overrides -V. As in 2.0, --insecure skips only the host name check.
- -S and floating-point formats are rejected.
- An option that has no effect, such as --cert without TLS, causes a warning.
- TLS-PSK, engines and hardware keys are not supported. --cafile and --capath override --tls-use-os-certs.
- A subscriber acknowledges a message after printing it. A message that could not be printed is delivered again.
- A subscriber also reconnects after a DISCONNECT from an MQTT 5 server.
- mosquitto_passwd -U does not change passwords that are already hashed. Only the owner can read new files.
- mosquitto_passwd rejects an empty password.

The commands myelin pub, sub and rr accept the same flags and more, but use their own exit codes.`
