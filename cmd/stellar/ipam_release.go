package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/plural"
)

type ipamRelease struct {
	app        *app
	fromReport string
}

func (a *app) ipamReleaseCommand() *cobra.Command {
	c := &ipamRelease{app: a}
	cmd := &cobra.Command{
		Use: "release IP|BLOCK | --from-report F", Short: "Release a reservation, a quarantined subnet or a leaked lease",
		Long: "Releases the reservation of exactly this address or block, the lease of this address, or\n" +
			"the quarantine of this subnet. Release a quarantine only if the subnet's last node is dead.\n" +
			"A lease cannot be released while an interface has its address.\n\n" +
			"--from-report releases the leases that `stellar ipam check --report FILE` marked as\n" +
			"releasable. Each node checks its leases again, and keeps any that are back in use.",
		Example: "  stellar ipam release 10.64.0.50\n" +
			"  stellar ipam release --from-report leaks.json",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 1 || (len(args) == 1) == (c.fromReport != "") {
				return errors.New("give one address or block, or --from-report FILE")
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&c.fromReport, "from-report", "", "release the leases that this report file marks as releasable (at most 512 MiB)")
	return a.call(cmd, waitTimeout, c.run)
}

// release is one thing let go.
type release struct {
	Target   string `json:"target"`
	Released string `json:"released"`
}

var releaseList = listing[release]{
	kind: "ReleaseList",
	name: func(r release) string { return r.Target },
	columns: []column[release]{
		{head: "TARGET", cell: func(r release) string { return r.Target }},
		{head: "RELEASED", cell: func(r release) string { return r.Released }},
	},
}

func (c *ipamRelease) run(ctx context.Context, cl *client.Client, args []string, stdout, _ io.Writer) error {
	wanted, action, err := c.wanted(args)
	if err != nil {
		return err
	}
	if len(wanted) == 0 {
		return releaseList.print(c.app, stdout, nil)
	}
	if err := c.app.confirm(action); err != nil {
		return err
	}
	done, err := releaseAll(ctx, cl, wanted)
	return errors.Join(err, releaseList.print(c.app, stdout, done))
}

// wanted says what is to be released and what to ask before.
func (c *ipamRelease) wanted(args []string) (wanted []api.Release, action string, err error) {
	if c.fromReport == "" {
		target, err := api.ParseTarget(args[0])
		if err != nil {
			return nil, "", err
		}
		return []api.Release{{Prefix: target}}, fmt.Sprintf("release %s", api.TargetText(target)), nil
	}
	r, err := readReport(c.fromReport)
	if err != nil {
		return nil, "", err
	}
	for _, p := range r.Problems {
		if !p.Releasable {
			continue
		}
		if !p.Address.IsValid() || p.Owner == nil {
			return nil, "", api.Errorf(api.CodeInvalid, "%s: a releasable entry lacks its address or owner", c.fromReport)
		}
		wanted = append(wanted, api.Release{Prefix: netip.PrefixFrom(p.Address, p.Address.BitLen()), Owner: p.Owner})
	}
	return wanted, fmt.Sprintf("release the %s that %s marks as releasable", plural.Count(len(wanted), "lease"), c.fromReport), nil
}

// releaseAll goes on past what is refused and returns both what was done and
// what was not.
func releaseAll(ctx context.Context, cl *client.Client, wanted []api.Release) ([]release, error) {
	var done []release
	var errs []error
	for _, w := range wanted {
		was, err := cl.Release(ctx, w)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", api.TargetText(w.Prefix), err))
			if ctx.Err() != nil {
				break // the others would meet the same
			}
			continue // another node's may be released
		}
		done = append(done, release{Target: api.TargetText(w.Prefix), Released: was})
	}
	return done, errors.Join(errs...)
}
