package namedport

import (
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		in      string
		want    List
		problem string
	}{
		{in: "etcd-server:2380,etcd-client:2379", want: "etcd-client:2379,etcd-server:2380"},
		{in: " DNS:53/UDP, dns:053/tcp,,dns:53", want: "dns:53,dns:53/udp"},
		{in: "9p:564", want: "9p:564"},
		{in: ""},
		{in: "2380", problem: "is not NAME:PORT"},
		{in: "8080:80", problem: "needs a name with a letter"},
		{in: ":80", problem: "needs a name with a letter"},
		{in: "_ldap:389", problem: "without the underscore"},
		{in: "a.b:1", problem: "letters, digits and inner hyphens"},
		{in: "web-:1", problem: "letters, digits and inner hyphens"},
		{in: strings.Repeat("a", maxName+1) + ":1", problem: "at most 62"},
		{in: "web:0", problem: "from 1 to 65535"},
		{in: "web:65536", problem: "from 1 to 65535"},
		{in: "web:80 api:81", problem: "from 1 to 65535"},
		{in: "web:80/sctp", problem: "not tcp or udp"},
		{in: "web:80/", problem: "not tcp or udp"},
		{in: "web:80,web:81", problem: `the name "web" has two ports, 80 and 81`},
	} {
		got, err := Parse(tt.in)
		isExpectedError := err != nil && tt.problem != "" && strings.Contains(err.Error(), tt.problem)
		isExpectedList := err == nil && tt.problem == "" && got == tt.want
		if !isExpectedError && !isExpectedList {
			t.Errorf("Parse(%q) = %q, %v; want %q, %q", tt.in, got, err, tt.want, tt.problem)
		}
	}
}

func TestLookup(t *testing.T) {
	t.Parallel()
	const list List = "dns:5353/udp,dns:53,etcd-server-ssl:2381"
	for _, tt := range []struct {
		name, protocol string
		want           uint16
	}{{"dns", TCP, 53}, {"dns", UDP, 5353}, {"etcd-server-ssl", TCP, 2381}, {"etcd-server-ssl", UDP, 0}, {"etcd-server", TCP, 0}, {"", TCP, 0}} {
		if got := list.Lookup(tt.name, tt.protocol); got != tt.want {
			t.Errorf("Lookup(%q, %q) = %d, want %d", tt.name, tt.protocol, got, tt.want)
		}
	}
}

// FuzzParse checks that a list is canonical, and fits wherever its label fits.
func FuzzParse(f *testing.F) {
	f.Add("etcd-server:2380, DNS:53/udp")
	f.Fuzz(func(t *testing.T, text string) {
		list, err := Parse(text)
		if err != nil {
			return
		}
		again, err := Parse(string(list))
		if err != nil || again != list || len(list) > len(text) {
			t.Errorf("Parse(%q) = %q, which parses to %q, %v", text, list, again, err)
		}
	})
}
