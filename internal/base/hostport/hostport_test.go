package hostport

import (
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	t.Parallel()
	for in, want := range map[string]string{
		"192.0.2.1": "192.0.2.1:9640", "192.0.2.1:7": "192.0.2.1:7", "2001:db8::1": "[2001:db8::1]:9640", "[2001:db8::1]": "[2001:db8::1]:9640",
		"[2001:db8::1]:7": "[2001:db8::1]:7", "vps": "vps:9640", "1.example.com.:7": "1.example.com.:7",
		"": "", ":7": "", "vps:": "", "vps:0": "", "vps:65536": "", "0.0.0.0:7": "", "224.0.0.1": "", "192.0.2.300": "", "a b": "", "a..b": "",
		"https://vps": "", strings.Repeat("a.", 127) + "a": "",
	} {
		if got, err := Parse(in, 9640); got != want || (err == nil) != (want != "") {
			t.Errorf("Parse(%q) = %q, %v; want %q", in, got, err, want)
		}
	}
}
