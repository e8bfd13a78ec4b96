package resolvconf

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestRead(t *testing.T) {
	t.Parallel()
	const (
		clean  = "nameserver 192.0.2.1\nnameserver fe80::1%eth0\nsearch a.example B.example.\n"
		parsed = "{[192.0.2.1 fe80::1%eth0] [a.example B.example.] [a.example B.example.]}"
	)
	long := strings.Repeat("x", 100<<10)
	many := strings.TrimSpace(strings.Repeat("corp.example ", 1000))
	for _, tc := range []struct{ name, text, want string }{
		{"clean", clean, parsed},
		{"byte-order mark", "\ufeff" + clean, parsed},
		{"UTF-16", "\xff\xfe" + strings.Join(strings.Split(clean, ""), "\x00") + "\x00", parsed},
		{"CRLF", strings.ReplaceAll(clean, "\n", "\r\n"), parsed},
		{"no final newline", strings.TrimSpace(clean), parsed},
		{"spaces", strings.NewReplacer(" ", " \t ", "\n", " \n\n\t ").Replace(clean), parsed},
		{"comment lines", "# caf\xe9\n;nameserver 192.0.2.9\n" + clean + "#search c\n", parsed},
		{"trailing comments", strings.ReplaceAll(clean, "\n", " # office\n"), parsed},
		{"attached comments", strings.ReplaceAll(clean, "\n", ";office\n"), parsed},
		{"long comments", strings.ReplaceAll(clean, "\n", " #"+long+"\n"), parsed},
		{"long unknown line", long + "\n" + clean, parsed},
		{"invalid lines", "nameserver dns.example\noptions ndots:x\n" + clean + "nameserver\nsearch\ndomain\n", parsed},
		{"empty", "", "{[] [] []}"},
		{"long search list", "search " + many, "{[] [" + many + "] [" + many + "]}"},
		{"search after domain", "domain a\nsearch b c\n", "{[] [b c] [a b c]}"},
		{"domain after search", "search b c\ndomain a\n", "{[] [a] [b c a]}"},
		{"root domain", "search a\nsearch .\n", "{[] [] [a]}"},
		{"four servers", strings.Repeat("nameserver ::1\n", 4), "{[::1 ::1 ::1 ::1] [] []}"},
	} {
		path := filepath.Join(t.TempDir(), "resolv.conf")
		if err := os.WriteFile(path, []byte(tc.text), 0o600); err != nil {
			t.Fatal(err)
		}
		if f, err := Read(path); err != nil || fmt.Sprintf("{%v %v %v}", f.Servers, f.Search, f.Domains) != tc.want {
			t.Errorf("%s: got %v, %v; want %s", tc.name, f, err, tc.want)
		}
	}
	if _, err := Read(filepath.Join(t.TempDir(), "missing")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("missing file: %v", err)
	}
}
