package main

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"stellar.io/stellar/internal/base/config"
)

// The pages that are made from the code.
const (
	cliPage       = "cli.md"
	configMDPage  = "config.md"
	generatedNote = "<!-- Made by `make generate-docs`; do not edit. -->\n\n"
)

// referenceCommand writes the pages of docs that follow from the code: the commands
// and the configuration. A test fails while they are not what it would write.
func (a *app) referenceCommand(root *cobra.Command) *cobra.Command {
	cmd := &cobra.Command{
		Use: "reference DIR", Short: "Write the generated documentation pages to a directory", Args: cobra.ExactArgs(1), Hidden: true,
	}
	return a.attach(cmd, noTimeout, func(_ context.Context, args []string, _, _ io.Writer) error {
		pages, err := referencePages(root)
		if err != nil {
			return err
		}
		return writePages(args[0], pages)
	})
}

// referencePages returns the pages by file name.
func referencePages(root *cobra.Command) (map[string]string, error) {
	keys, err := config.Keys()
	if err != nil {
		return nil, err
	}
	return map[string]string{cliPage: cliMarkdown(root), configMDPage: configMarkdown(keys)}, nil
}

// byFlag and byEnvironment say what sets a key besides the file. A test tries each.
var (
	byFlag = map[string]string{
		"address": "address", "data-dir": "data-dir", "run-dir": "run-dir", "node-name": "node-name", "listen": "listen", "role": "router",
		"advertise": "advertise", "metrics-listen": "metrics-listen", "mode": "mode", "containerd.address": "containerd-address", "log.level": "debug",
	}
	byEnvironment = map[string]string{"address": "STELLAR_ADDRESS", "containerd.address": "CONTAINERD_ADDRESS"}
)

func configMarkdown(keys []config.Key) string {
	var b strings.Builder
	b.WriteString("# Configuration\n\n" + generatedNote)
	b.WriteString("The agent reads `" + config.DefaultPath + "`, or the file given with `stellar agent --config FILE`. An omitted key has its\n" +
		"default. An unknown key is an error, reported with its line number. Flags override the environment, which overrides\n" +
		"the file. Every command reads the agent's socket address from the file; commands with `--config` also read the other keys.\n" +
		"Changes take effect when the agent restarts, which drops no packets. [`stellar agent config`](cli.md#stellar-agent-config) prints,\n" +
		"changes and validates the file, which has at most 1 MiB.\n")
	table := "-"
	for _, k := range keys {
		if k.Table != table {
			table = k.Table
			if table != "" {
				fmt.Fprintf(&b, "\n## [%s]\n", table)
			} else {
				b.WriteString("\n## Top-level keys\n")
			}
			b.WriteString("\n| key | meaning | default |\n|---|---|---|\n")
		}
		fmt.Fprintf(&b, "| `%s` | %s%s | `%s` |\n", k.Name, cell(k.Text), overrides(k.Path()), k.Default)
	}
	return b.String()
}

// overrides names the flag and the environment variable that set a key, if it has any.
func overrides(key string) (text string) {
	if flag := byFlag[key]; flag != "" {
		text += " Flag: `--" + flag + "`."
	}
	if variable := byEnvironment[key]; variable != "" {
		text += " Environment: `" + variable + "`."
	}
	return text
}

// cell is text that may stand in a table.
func cell(s string) string { return strings.ReplaceAll(escape(s), "|", `\|`) }

// escape keeps Markdown from taking plain words as its own.
func escape(s string) string { return strings.NewReplacer("<", "&lt;", "*", `\*`).Replace(s) }
