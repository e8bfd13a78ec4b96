package zone

import (
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/ipam"
)

// Older releases ignore the marks only because NewHost drops invalid names.
func TestMarksAreNoNames(t *testing.T) {
	t.Parallel()
	lease := ipam.Lease{Addr: netip.MustParseAddr("10.0.0.2"), Hostname: "web", Owner: ipam.Owner{ID: "1"}}
	names := ipam.LeaseNames{Secondary: "shop-web-1", Project: "shop"}
	for _, marks := range []Marks{{}, {Connected: true}, {ServiceByLabel: true}, {Connected: true, ServiceByLabel: true, ComposeService: "db"}} {
		want, _ := NewHost(lease, ipam.Service{}, names)
		want.Marks = marks
		got, _ := NewHost(lease, ipam.Service{}, marks.AddTo(names))
		table := hostTable{}
		table.set(got)
		if !got.Equal(want) || table.get(lease.Addr).Marks != marks {
			t.Errorf("got %+v, want %+v", table.get(lease.Addr), want)
		}
	}
}

func TestMarksFitIntoTheList(t *testing.T) {
	t.Parallel()
	marks := Marks{Connected: true, ServiceByLabel: true}
	names := marks.AddTo(ipam.LeaseNames{Secondary: strings.Repeat("abc,", ipam.MaxNameList/4)})
	if len(names.Secondary) > ipam.MaxNameList || marksOf(names) != marks {
		t.Errorf("%d bytes with the marks %+v", len(names.Secondary), marksOf(names))
	}
}
