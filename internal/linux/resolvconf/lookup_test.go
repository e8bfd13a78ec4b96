package resolvconf

import (
	"fmt"
	"testing"
)

func TestParseLookup(t *testing.T) {
	t.Parallel()
	const hosts = "::1 db\r\n192.0.2.7\tDB database # wiki\r\n# 192.0.2.8 wiki\n"
	for _, tt := range []struct{ conf, name, want string }{
		{"nameserver 127.0.0.11\n", "db", "{[192.0.2.7] [127.0.0.11] [db.]}"},
		{"nameserver 10.64.0.1\nsearch lan\n", "wiki", "{[] [10.64.0.1] [wiki.lan. wiki.]}"},
		{"nameserver 127.0.0.11\nsearch lan\noptions edns0 ndots:0\n", "wiki", "{[] [127.0.0.11] [wiki. wiki.lan.]}"},
		{"search lan\n", "wiki.", "{[] [] [wiki.]}"},
	} {
		if got, err := parseLookup([]byte(hosts), []byte(tt.conf), tt.name); err != nil || fmt.Sprint(got) != tt.want {
			t.Errorf("%s with %q: got %v, %v; want %s", tt.name, tt.conf, got, err, tt.want)
		}
	}
}
