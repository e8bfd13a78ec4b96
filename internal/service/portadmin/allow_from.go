package portadmin

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/hostaddr"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/ipam"
)

// parseAllowFrom returns the canonical form of api.PortForwardSpec.AllowFrom, which may be empty.
func parseAllowFrom(typed ipam.AllowFrom) (ipam.AllowFrom, error) {
	if typed == "" {
		return "", nil
	}
	list, err := ipam.ParseAllowFrom(string(typed))
	if err != nil {
		return "", api.Errorf(api.CodeInvalid, "%w", err)
	}
	return list, nil
}

// resultingList returns the allow-list that a port has after `port add`. given is the flag's value, and may be empty.
func resultingList(stored, given ipam.AllowFrom) ipam.AllowFrom {
	switch given {
	case "":
		return stored
	case ipam.AllowAny:
		return ""
	}
	return given
}

// noteUnconfirmedList extends the problem of a port whose listening node has not answered. That node's kernel keeps
// forwarding the port with the previous allow-list.
func noteUnconfirmedList(f api.PortForward) {
	if p := f.Problem; p != nil && p.Code == cause.AgentDown && p.Node == f.Node {
		p.Message += "; until it does, the port admits the same clients as before"
	}
}

// takenHint returns the hint for a port that is forwarded to another target already. Removing that port deletes its
// allow-list, so the hint names the list unless the user has given one.
func takenHint(other api.PortForward, given ipam.AllowFrom) string {
	removal := fmt.Sprintf("stellar port rm %s --node %s", other.Listen(), other.Node)
	if other.AllowFrom == "" || given != "" {
		return "choose another port, or first: " + removal
	}
	return fmt.Sprintf("choose another port, or first `%s`; that deletes its allow-list, so then add it with --allow-from %s", removal, other.AllowFrom)
}

// AddCommand returns the `port add` that creates f with its allow-list and its consent to masquerade.
func AddCommand(f api.PortForward) string {
	command := fmt.Sprintf("stellar port add %s %s --network %s --node %s", f.Listen(), f.Destination(), f.Network, f.Node)
	if f.AllowFrom != "" {
		command += " --allow-from " + string(f.AllowFrom)
	}
	if f.Masquerade {
		command += " --masquerade"
	}
	return command
}

// allowListAdmits runs on the listening node, and reports a queried client that the port's allow-list drops.
func (in inspection) allowListAdmits() cause.Finding {
	client := in.query.Client
	if in.bypassesAllowList(client) {
		return cause.Finding{}
	}
	return UnlistedFinding(describe(in.route), client)
}

// bypassesAllowList reports whether a client is this host, or has an address of the cluster.
func (in inspection) bypassesAllowList(client netip.Addr) bool {
	inCluster := slices.ContainsFunc(in.Net.PortForwards().Host.Cluster, func(p netip.Prefix) bool { return p.Contains(client) })
	return inCluster || client.IsLoopback() || hostaddr.InterfaceOf(client) != ""
}

// reopenFix returns the fix for a queried client that a private or loopback port refuses.
func (in inspection) reopenFix() string {
	if in.bypassesAllowList(in.query.Client) {
		return "let it connect to " + describe(in.route).Destination()
	}
	return reopenCommand(in.route.PortForward, in.query.Client)
}

// reopenCommand returns the commands that replace a private or loopback port by a port at all addresses, whose
// allow-list has the previous clients and one more.
func reopenCommand(f ipam.PortForward, client netip.Addr) string {
	open := f
	open.Address, open.Private, open.AllowFrom = netip.Addr{}, false, ipam.AllowNone
	if f.Private {
		open.AllowFrom = cmp.Or(f.AllowFrom, ipam.AllowPrivate)
	}
	open.AllowFrom = withClient(open.AllowFrom, client)
	command := forwards.RemovalCommand(f) + " && " + AddCommand(Describe(open))
	if f.Pin.Node != "" { // The new port must have the same target.
		command += zone.PinFlag(zone.QualifiedSelector(f.Pin))
	}
	return command
}

// withClient returns the value of --allow-from that adds a client to a list.
func withClient(list ipam.AllowFrom, client netip.Addr) ipam.AllowFrom {
	if list == ipam.AllowNone {
		return ipam.AllowFrom(client.String())
	}
	return list + "," + ipam.AllowFrom(client.String())
}

// UnlistedFinding returns a finding if f's allow-list does not name the client. The fix adds only that client.
func UnlistedFinding(f api.PortForward, client netip.Addr) cause.Finding {
	if f.AllowFrom.Contains(client) {
		return cause.Finding{}
	}
	wider := f
	wider.AllowFrom = withClient(f.AllowFrom, client)
	return finding(cause.AllowFrom, AddCommand(wider), "the port is not open to %s: its --allow-from is %s", client, f.AllowFrom)
}

// listedClient returns an address that the list admits: usual if possible, or else an address of the first
// prefix. ok is false if the list admits no client.
func listedClient(list ipam.AllowFrom, usual netip.Addr) (client netip.Addr, ok bool) {
	if list.Contains(usual) {
		return usual, true
	}
	prefixes := list.Prefixes()
	if len(prefixes) == 0 {
		return netip.Addr{}, false
	}
	if first := prefixes[0]; !first.IsSingleIP() {
		return first.Addr().Next(), true
	}
	return prefixes[0].Addr(), true
}
