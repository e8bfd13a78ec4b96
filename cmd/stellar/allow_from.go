package main

import (
	"github.com/spf13/cobra"

	"stellar.io/stellar/ipam"
)

const allowFromUsage = "sources outside the cluster that may connect to container addresses: none, private, any or PREFIX,..."

// allowFromFlag parses --allow-from. Repeating the flag appends to the list. Without the flag the list stays empty, and
// the agent chooses the default.
type allowFromFlag struct{ target *ipam.AllowFrom }

// addAllowFromFlag defines --allow-from on cmd.
func addAllowFromFlag(cmd *cobra.Command, target *ipam.AllowFrom, usage string) {
	cmd.Flags().Var(allowFromFlag{target}, "allow-from", usage)
	keywords := []string{string(ipam.AllowNone), string(ipam.AllowPrivate), string(ipam.AllowAny)}
	_ = cmd.RegisterFlagCompletionFunc("allow-from", cobra.FixedCompletions(keywords, cobra.ShellCompDirectiveNoFileComp)) // fails only for an undefined flag
}

func (f allowFromFlag) String() string { return string(*f.target) }

func (allowFromFlag) Type() string { return "sources" }

func (f allowFromFlag) Set(text string) (err error) {
	*f.target, err = ipam.ParseAllowFrom(string(*f.target) + "," + text)
	return err
}
