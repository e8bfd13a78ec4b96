// Package nftsave saves and loads nftables rules with nft(8), as an administrator does, and checks
// that Stellar's tables keep their meaning.
//
// Only tests use the package. Start reading at nftsave.go.
package nftsave

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/wait"
)

// tablePrefix begins the names of Stellar's tables.
const tablePrefix = "stellar"

var ownTable = regexp.MustCompile(`(?ms)^table \w+ ` + tablePrefix + `\S* \{$.*?^\}$`)

// Save returns what `nft list ruleset` writes to a file.
func Save(t testx.TB, ns *testx.NetNS) string {
	t.Helper()
	return ns.Run(t, "sh", "-c", "nft list ruleset 2>/dev/null")
}

// Load runs `nft -f` on text.
func Load(ns *testx.NetNS, text string) error {
	cmd, start := ns.Command("nft", "-f", "-")
	var out strings.Builder
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(text), &out, &out
	err := start()
	if err == nil {
		err = cmd.Wait()
	}
	if err != nil {
		return fmt.Errorf("nft -f: %w: %s", err, out.String())
	}
	return nil
}

// RoundTrip saves Stellar's tables from ns and loads them into an empty namespace. It returns an error if nft rejects
// them, or if the loaded rules or elements differ from the originals.
func RoundTrip(t testx.TB, ns *testx.NetNS) error {
	t.Helper()
	saved, want := snapshot(t, ns)
	tables := ownTable.FindAllString(saved, -1)
	if len(tables) == 0 {
		return nil
	}
	empty := testx.NewNetNS(t)
	if err := Load(empty, strings.Join(tables, "\n")+"\n"); err != nil {
		return fmt.Errorf("saved tables do not load: %w", err)
	}
	got, err := Describe(empty)
	if err != nil {
		return err
	}
	if diff := Diff(want, got); diff != "" {
		return fmt.Errorf("saved tables change when nft loads them (-written +loaded):\n%s", diff)
	}
	return nil
}

// snapshot returns the results of Save and Describe for the same state of the tables. A running agent may still be
// updating them, so it repeats both until the description is the same before and after Save.
func snapshot(t testx.TB, ns *testx.NetNS) (saved string, description []string) {
	t.Helper()
	wait.Until(t, "the tables stop changing", func() error {
		before, err := Describe(ns)
		if err != nil {
			return err
		}
		saved = Save(t, ns)
		if description, err = Describe(ns); err != nil {
			return err
		}
		if diff := Diff(before, description); diff != "" {
			return fmt.Errorf("they changed while nft listed them:\n%s", diff)
		}
		return nil
	})
	return saved, description
}

// Diff compares two results of Describe, and returns the lines that differ.
func Diff(want, got []string) string {
	var out strings.Builder
	only := func(sign string, lines, others []string) {
		for _, line := range lines {
			if _, found := slices.BinarySearch(others, line); !found {
				out.WriteString(sign + line + "\n")
			}
		}
	}
	only("-", want, got)
	only("+", got, want)
	return out.String()
}
