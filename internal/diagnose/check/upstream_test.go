package check

import (
	"net/netip"
	"slices"
	"testing"

	"stellar.io/stellar/api"
)

func TestJudgeUpstreams(t *testing.T) {
	t.Parallel()
	dead, working := Upstream{netip.MustParseAddrPort("192.0.2.53:53"), "does not answer"}, Upstream{Address: netip.MustParseAddrPort("192.0.2.54:53")}
	for name, tt := range map[string]struct {
		upstreams []Upstream
		want      []string
	}{
		"working":     {[]Upstream{working}, nil},
		"the only":    {[]Upstream{dead}, []string{api.SeverityError + " dns-upstream 192.0.2.53:53"}},
		"one of them": {[]Upstream{dead, working}, []string{api.SeverityWarning + " dns-upstream 192.0.2.53:53"}},
	} {
		f := healthy()
		f.Upstreams = tt.upstreams
		var got []string
		for _, x := range Judge(f) {
			got = append(got, x.Severity+" "+x.Code+" "+x.Subject)
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: %q, want %q", name, got, tt.want)
		}
	}
}
