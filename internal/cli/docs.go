package cli

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

func docsCommand(p Process) *cobra.Command {
	c := &cobra.Command{
		Use:   "docs",
		Short: "Generate the command-line documentation",
	}
	return Parent(c,
		&cobra.Command{
			Use:     "man DIR",
			Short:   "Generate a man page for each command",
			Example: "  myelin docs man man1",
			Args:    OneArgument("a directory", "for example `myelin docs man man1`"),
			RunE: func(c *cobra.Command, args []string) error {
				return writeMan(c.Root(), args[0])
			},
		},
		&cobra.Command{
			Use:     "markdown",
			Short:   "Print docs/reference/cli.md",
			Example: "  myelin docs markdown",
			Args:    NoArgs,
			RunE: func(c *cobra.Command, _ []string) error {
				_, err := fmt.Fprint(c.OutOrStdout(), markdown(p.Parts))
				return err
			},
		})
}

// documented returns the commands below c, parents first.
func documented(c *cobra.Command) []*cobra.Command {
	var all []*cobra.Command
	for _, sub := range c.Commands() {
		if sub.IsAvailableCommand() && sub.Name() != "help" && sub.Name() != "completion" {
			all = append(append(all, sub), documented(sub)...)
		}
	}
	return all
}

// synopsis returns the usage line of a command. For a command that only groups subcommands, the line ends in COMMAND.
func synopsis(c *cobra.Command) string {
	if c.HasAvailableSubCommands() && !c.Flags().HasAvailableFlags() {
		return c.CommandPath() + " COMMAND"
	}
	return c.UseLine()
}

// pipes escapes the characters that separate cells of a table.
func pipes(s string) string { return strings.ReplaceAll(s, "|", "\\|") }

func long(c *cobra.Command) string { return cmp.Or(c.Long, c.Short+".") }

func unindent(s string) string {
	return strings.TrimPrefix(strings.ReplaceAll(s, "\n  ", "\n"), "  ")
}

// blocks converts indented paragraphs of a text to code blocks.
func blocks(text, language string) string {
	paragraphs := strings.Split(text, "\n\n")
	for i, p := range paragraphs {
		if strings.HasPrefix(p, "  ") {
			paragraphs[i] = "```" + language + "\n" + unindent(p) + "\n```"
		}
	}
	return strings.Join(paragraphs, "\n\n")
}

// writeMan writes a manual page for each command to the folder dir.
func writeMan(root *cobra.Command, dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return fmt.Errorf("create the directory: %w", err)
	}
	all := append([]*cobra.Command{root}, documented(root)...)
	for _, c := range all {
		name := filepath.Join(dir, page(c)+".1")
		if err := os.WriteFile(name, []byte(manPage(c, all)), 0o644); err != nil {
			return fmt.Errorf("write a man page: %w", err)
		}
	}
	return nil
}

func page(c *cobra.Command) string { return strings.ReplaceAll(c.CommandPath(), " ", "-") }

// manPage returns the manual page of a command in roff, with the macros of man(7).
func manPage(c *cobra.Command, all []*cobra.Command) string {
	var b strings.Builder
	fmt.Fprintf(&b, ".TH %s 1 \"\" \"myelin\" \"Myelin\"\n", strings.ToUpper(page(c)))
	fmt.Fprintf(&b, ".SH NAME\n%s \\- %s\n.SH SYNOPSIS\n.B %s\n.SH DESCRIPTION\n", page(c), roff(c.Short), roff(synopsis(c)))
	manText(&b, long(c))
	if below := documented(c); len(below) > 0 {
		b.WriteString(".SH COMMANDS\n")
		for _, x := range below {
			fmt.Fprintf(&b, ".TP\n.BR %s (1)\n%s\n", roff(page(x)), roff(x.Short))
		}
	}
	titles, of := groups(c)
	for _, t := range titles {
		head := ".SH " + strings.ToUpper(roff(t)) + "\n"
		of[t].VisitAll(func(f *pflag.Flag) {
			if f.Hidden {
				return
			}
			arg, doc := pflag.UnquoteUsage(f)
			names := "\\fB\\-\\-" + roff(f.Name) + "\\fR"
			if f.Shorthand != "" {
				names = "\\fB\\-" + roff(f.Shorthand) + "\\fR, " + names
			}
			if arg != "" {
				names += " \\fI" + roff(arg) + "\\fR"
			}
			fmt.Fprintf(&b, "%s.TP\n%s\n%s\n", head, names, roff(doc))
			head = ""
		})
	}
	if c.Example != "" {
		fmt.Fprintf(&b, ".SH EXAMPLES\n.nf\n%s\n.fi\n", roff(unindent(c.Example)))
	}
	if c.Flags().Lookup("jq") != nil {
		b.WriteString(".SH FORMATS\n")
		manText(&b, formatText)
	}
	if isClient(c) {
		b.WriteString(".SH ENVIRONMENT AND CONFIGURATION FILE\n")
		manText(&b, settingsText)
		b.WriteString(".SH EXIT STATUS\n")
		for _, e := range exitCodes() {
			fmt.Fprintf(&b, ".TP\n%d\n%s\n", e.code, roff(e.what))
		}
	}
	if c != all[0] {
		fmt.Fprintf(&b, ".SH SEE ALSO\n.BR %s (1)\n", page(all[0]))
	}
	return b.String()
}

// manText writes text as roff paragraphs. Indented paragraphs keep their line breaks.
func manText(b *strings.Builder, text string) {
	for _, p := range strings.Split(text, "\n\n") {
		if strings.HasPrefix(p, "  ") {
			fmt.Fprintf(b, ".PP\n.nf\n%s\n.fi\n", roff(p))
			continue
		}
		fmt.Fprintf(b, ".PP\n%s\n", roff(p))
	}
}

// roff escapes text for a manual page. It escapes backslashes, dashes, and any character at the start of a line that
// roff would take for a formatting command.
func roff(s string) string {
	return strings.NewReplacer("\\", "\\e", "-", "\\-", "\n.", "\n\\&.", "\n'", "\n\\&'").Replace("\n" + s)[1:]
}
