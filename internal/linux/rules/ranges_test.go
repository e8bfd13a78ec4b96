package rules

import (
	"maps"
	"net/netip"
	"testing"
)

func span(first, last string) string {
	return RangeKey(netip.MustParseAddr(first).AsSlice(), netip.MustParseAddr(last).AsSlice())
}

// spans is a range of addresses with one of ports.
func spans(first, last string, from, to byte) string {
	return RangeKey(Key(netip.MustParseAddr(first).AsSlice(), []byte{0, from}), Key(netip.MustParseAddr(last).AsSlice(), []byte{0, to}))
}

// TestRanges: ranges that touch, lie apart or reach the last address are in the kernel as
// they were given, change as a whole, and are restored; so are those in several parts.
func TestRanges(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	tables := []Table{{
		Family: IPv4,
		Sets: []Set{
			{Name: "networks", Key: []Type{IPv4Addr}, Ranges: true},
			{Name: "ports", Key: []Type{IPv4Addr, Port}, Ranges: true},
		},
		Chains: []Chain{{Name: "output", Type: Filter, Hook: Output, Rules: []Rule{
			NewRule("one", In("networks", Destination), In("ports", Source, DestPort), Drop()),
		}}},
	}}
	for _, elements := range []Elements{
		{"networks": {span("10.0.0.0", "10.255.255.255"): ""}, "ports": {spans("10.0.0.0", "10.0.0.255", 0, 255): ""}},
		{
			"networks": {span("10.0.0.0", "10.9.255.255"): "", span("10.10.0.0", "10.10.0.255"): "", span("10.10.1.0", "10.255.255.255"): ""},
			"ports":    {spans("10.0.0.0", "10.0.0.255", 80, 80): "", spans("10.0.0.0", "10.0.0.255", 81, 90): "", spans("10.0.1.0", "10.0.1.0", 80, 81): ""},
		},
		{"networks": {span("0.0.0.0", "10.10.0.255"): "", span("224.0.0.0", "255.255.255.255"): ""}, "ports": {}},
		{"networks": {}, "ports": {}},
	} {
		if err := b.section.Sync(tables, elements); err != nil {
			t.Fatal(err)
		}
		want := b.host.Run(t, "nft", "list", "ruleset")
		have, err := b.section.Elements()
		if err != nil || !maps.Equal(have["networks"], elements["networks"]) || !maps.Equal(have["ports"], elements["ports"]) {
			t.Errorf("the kernel has %q, %v, want %q in\n%s", have, err, elements, want)
		}
		b.repaired = 0
		b.host.Run(t, "nft", "flush set ip one ports; flush set ip one networks")
		if err := b.keeper.Restore(); err != nil || (b.repaired == 1) != (len(elements["networks"]) > 0) {
			t.Errorf("restored: %v, %d times", err, b.repaired)
		}
		if got := b.host.Run(t, "nft", "list", "ruleset"); got != want {
			t.Errorf("now\n%s\nwant\n%s", got, want)
		}
	}
}
