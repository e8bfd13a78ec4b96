package trace

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/diagnose/host"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/linux/tcfilter"
)

// filters reads all that filters packets in a namespace. What cannot be read is a
// doubt, not an error: the rest of the way is to be seen all the same.
func filters(ctx context.Context, ns int, ipv6 bool) firewall.Ruleset {
	read := host.Filters
	if ipv6 {
		read = host.FiltersIPv6
	}
	rules, err := read(ctx, ns)
	switch missing, ok := errors.AsType[host.Missing](err); {
	case err == nil:
	case ok && missing.Program == "nft":
		rules.Doubts = []string{"nft is not installed: nftables rules cannot be read (apt install nftables)"}
	case ok:
		rules.Doubts = []string{"legacy iptables has tables, and " + missing.Program + " is not installed"}
	default:
		rules.Doubts = []string{err.Error()}
	}
	return rules
}

// trafficControl reads the filters of tc that may drop, by interface. Without tc
// nothing is known of them.
func trafficControl(ctx context.Context, ns int, ipv6 bool) map[string]TC {
	out, protocols := map[string]TC{}, []string{"ip", "arp"}
	if ipv6 {
		protocols = []string{"ipv6"}
	}
	text, err := host.Run(ctx, ns, "tc", "-j", "qdisc", "show")
	if err != nil {
		return out
	}
	var qdiscs []struct{ Kind, Dev string }
	if json.Unmarshal(text, &qdiscs) != nil {
		return out
	}
	for _, q := range qdiscs {
		if q.Kind != "clsact" && q.Kind != "ingress" {
			continue
		}
		t := out[q.Dev]
		for _, side := range []string{"ingress", "egress"} {
			text, err := host.Run(ctx, ns, "tc", "-j", "filter", "show", "dev", q.Dev, side)
			if err != nil {
				continue // ingress alone has no egress
			}
			filters := droppingFilters(text, q.Dev, side, protocols...)
			if side == "ingress" {
				t.Ingress = filters
			} else {
				t.Egress = filters
			}
		}
		out[q.Dev] = t
	}
	return out
}

// droppingFilters reads `tc -j filter show`: what drops everything, and what may drop, without
// Stellar's own filter.
func droppingFilters(text []byte, dev, side string, protocols ...string) []TCFilter {
	var list []struct {
		Protocol string
		Pref     uint16
		Kind     string
		Options  *struct {
			Handle       json.RawMessage // a number or a string, by the kind
			DirectAction bool            `json:"direct-action"`
			Name         string
			BpfName      string `json:"bpf_name"`
			Bytecode     *struct{ Insns []unix.SockFilter }
			Actions      []struct {
				ControlAction struct{ Type string } `json:"control_action"`
			}
		}
	}
	if json.Unmarshal(text, &list) != nil {
		return nil
	}
	const ret, shot = 0x06, 2 // BPF_RET|BPF_K, TC_ACT_SHOT
	var out []TCFilter
	for _, l := range list {
		if l.Options == nil || l.Protocol != "all" && !slices.Contains(protocols, l.Protocol) {
			continue
		}
		if b := l.Options.Bytecode; b != nil && l.Options.DirectAction && tcfilter.IsOwn(l.Pref, b.Insns) || tcfilter.IsFastPath(l.Pref, l.Options.BpfName) {
			continue
		}
		t := TCFilter{
			Text: fmt.Sprintf("%s of %s, pref %d, %s", side, dev, l.Pref, l.Kind),
			Mend: fmt.Sprintf("tc -s filter show dev %s %s pref %d", dev, side, l.Pref), // it may protect the host
		}
		drops := false
		for _, a := range l.Options.Actions {
			drops = drops || a.ControlAction.Type == "drop"
		}
		t.Certain = drops && l.Kind == "matchall"
		if l.Options.DirectAction {
			drops = true
			if b := l.Options.Bytecode; b != nil && len(b.Insns) == 1 && b.Insns[0].Code == ret {
				drops, t.Certain = b.Insns[0].K == shot, b.Insns[0].K == shot
			}
			if l.Options.BpfName != "" {
				t.Text += " " + l.Options.BpfName
			}
		}
		if t.Certain {
			handle, _ := strconv.ParseUint(strings.Trim(string(l.Options.Handle), `"`), 0, 32) // needed of bpf alone
			fix := cause.FixTCFilter(tcfilter.DeleteCommand(dev, side, l.Pref, l.Kind, uint32(handle)))
			t.Mend, t.Caveat = fix.Text, fix.Caveat
		}
		if drops {
			out = append(out, t)
		}
	}
	return out
}

// xfrmPolicies reads the IPsec policies.
func xfrmPolicies(ctx context.Context) []XfrmPolicy {
	text, err := host.Run(ctx, -1, "ip", "xfrm", "policy", "list")
	if err != nil {
		return nil
	}
	return parseXfrm(string(text))
}

// parseXfrm reads `ip xfrm policy list`: a line with the selector, then indented ones.
func parseXfrm(text string) []XfrmPolicy {
	var out []XfrmPolicy
	var at XfrmPolicy
	for line := range strings.Lines(text) {
		f := strings.Fields(line)
		word := func(name string) string {
			if i := slices.Index(f, name); i >= 0 && i+1 < len(f) {
				return f[i+1]
			}
			return ""
		}
		switch {
		case strings.HasPrefix(line, "src "):
			at = XfrmPolicy{Text: strings.TrimSpace(line)}
			at.Src, _ = netip.ParsePrefix(word("src"))
			at.Dst, _ = netip.ParsePrefix(word("dst"))
			at.Part = word("proto") != "" || word("sport") != "" || word("dport") != "" || word("dev") != ""
		case word("dir") != "" && at.Src.IsValid() && at.Dst.IsValid():
			at.Direction, at.Allow = word("dir"), word("action") != "block"
			at.Priority, _ = strconv.Atoi(word("priority"))
			at.Text += " " + strings.TrimSpace(line)
			out = append(out, at)
		}
	}
	return out
}

// sysctls of the host's namespace.
func (k *collector) sysctls() {
	h := &k.f.Host
	read := func(path string) string {
		v, _ := host.Sysctl(path)
		return v
	}
	rpFilter := func(dev string) int {
		n, _ := strconv.Atoi(strings.TrimSpace(read("ipv4/conf/" + dev + "/rp_filter"))) // unreadable: off
		return n
	}
	h.BridgeCall = read("bridge/bridge-nf-call-iptables") == "1"
	for _, dev := range []string{k.f.door(), h.Uplink.Name, h.Arrival.Name, h.Own.Name} {
		if k.f.IPv6 {
			if on, known := host.ForwardsIPv6(dev); known {
				h.Forwarding[dev] = map[bool]string{true: "1", false: "0"}[on]
			}
		} else if v := read("ipv4/conf/" + dev + "/forwarding"); v != "" && dev != "" {
			if v != "0" {
				v = "1" // the agent sets it to 2
			}
			h.Forwarding[dev] = v
			h.RPFilter[dev] = max(rpFilter("all"), rpFilter(dev))
		}
	}
}
