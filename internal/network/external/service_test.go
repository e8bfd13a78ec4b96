package external

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/linux/probe"
)

// spec reads "NAME TARGET NETWORK PORTS…".
func spec(text string) api.ExternalServiceSpec {
	fields := strings.Split(text, " ")
	return api.ExternalServiceSpec{Name: fields[0], Target: fields[1], Network: fields[2], Ports: fields[3:]}
}

func mustParse(t *testing.T, text string) Service {
	t.Helper()
	s, err := Parse(spec(text))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestParse(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"NAS 192.168.1.50 proxy 5001":             "nas 192.168.1.50 --network proxy --port 5001",
		"ha host proxy 5683/UDP,8123/tcp 80":      "ha host --network proxy --port 80,8123,5683/udp",
		"a-1 203.0.113.7 n 10-20,15-30,12,31,10":  "a-1 203.0.113.7 --network n --port 10-30,31",
		"all 10.0.0.1 n 1-65535,1-65535/udp,8080": "all 10.0.0.1 --network n --port 1-65535,1-65535/udp",
	} {
		if got := mustParse(t, text).AddCommand(); got != "stellar service add "+want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

func TestRefusalBeginsWithReasonAndLimit(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", 200)
	for text, want := range map[string]string{
		long + " host n 80":   "invalid service name: use up to 63 letters",
		"x " + long + " n 80": "invalid address: type one IPv4 address",
		"x host n " + long:    "invalid port: a port is a number from 1 to 65535",
	} {
		_, err := Parse(spec(text))
		if err == nil || !strings.HasPrefix(err.Error(), want) || strings.Contains(err.Error(), long[:50]) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestParseRefusesBadInput(t *testing.T) {
	t.Parallel()
	var many []string
	for port := range maxRanges + 1 {
		many = append(many, fmt.Sprint(port+1))
	}
	for text, want := range map[string]string{
		" host n 80":                           "invalid service name",
		"../x host n 80":                       "invalid service name",
		"example.com host n 80":                "invalid service name",
		"-x host n 80":                         "invalid service name",
		"localhost host n 80":                  "do not look it up",
		"80 host n 80":                         "do not look it up",
		strings.Repeat("x", 64) + " host n 80": "invalid service name",
		"192.168.1.50 nas n 80":                "is an address",
		"x nas.local n 80":                     "invalid address",
		"x 192.168.1.0/24 n 80":                "invalid address",
		"x fd00::1 n 80":                       "invalid address",
		"x ::ffff:127.0.0.1 n 80":              "invalid address",
		"x 192.168.1.50:80 n 80":               "has a port",
		"x 127.0.0.53 n 80":                    "loopback",
		"x 169.254.1.1 n 80":                   "link-local",
		"x 0.0.0.0 n 80":                       "single device",
		"x 0.1.2.3 n 80":                       "single device",
		"x 224.0.0.251 n 80":                   "single device",
		"x 255.255.255.255 n 80":               "single device",
		"x host  80":                           "needs a network",
		"x host n":                             "at least one port",
		"x host n 0":                           "from 1 to 65535",
		"x host n 65536":                       "from 1 to 65535",
		"x host n 80,":                         "from 1 to 65535",
		"x host n http":                        "from 1 to 65535",
		"x host n 90-80":                       "ends before it begins",
		"x host n 80/sctp":                     "neither tcp nor udp",
		"x host n 80/":                         "neither tcp nor udp",
		"x host n 8080:80":                     "keeps its port numbers",
		"x host n " + strings.Join(many, ","):  "too many ports",
	} {
		_, err := Parse(spec(text))
		if api.CodeOf(err) != api.CodeInvalid || !strings.Contains(err.Error(), want) {
			t.Errorf("%.60s: got %v, want an error with %q", text, err, want)
		}
	}
}

func TestSummarize(t *testing.T) {
	t.Parallel()
	accepted, refused := probeResult{probe.Result{Outcome: probe.Answered}, 1}, probeResult{probe.Result{Outcome: probe.Refused}, 2}
	silent := probeResult{probe.Result{Outcome: probe.Silent}, 3}
	for _, c := range []struct {
		results []probeResult
		state   api.ExternalState
		reason  string
	}{
		{nil, api.ExternalUnknown, "UDP ports are not probed"},
		{[]probeResult{accepted}, api.ExternalAnswering, ""},
		{[]probeResult{silent, accepted}, api.ExternalAnswering, "no reply at TCP port 3"},
		{[]probeResult{silent, silent}, api.ExternalSilent, "no reply at TCP port 3, 3"},
		{[]probeResult{refused, silent}, api.ExternalRefusing, "no reply at TCP port 3; connections are refused at TCP port 2"},
		{[]probeResult{{Result: probe.Result{Err: errors.New("no socket")}}}, api.ExternalUnknown, "cannot probe: no socket"},
	} {
		if state, reason := summarize(c.results); state != c.state || reason != c.reason {
			t.Errorf("%v: got %s, %q; want %s, %q", c.results, state, reason, c.state, c.reason)
		}
	}
}
