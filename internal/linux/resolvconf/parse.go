package resolvconf

import (
	"bytes"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/base/input"
)

// Settings is a parsed resolv.conf. Domains are spelled as in the file, and "." is omitted.
type Settings struct {
	Servers []netip.Addr // all valid nameserver addresses, in order
	Search  []string     // the search list: the last search or domain line
	Domains []string     // the domains of all search and domain lines
	Options []string     // the words of all options lines
}

// maxResolvConf is the size in bytes of the largest resolv.conf. A container can write to its own.
const maxResolvConf = 1 << 20

// Read parses the resolv.conf at path. It ignores a byte-order mark, comments and invalid lines.
func Read(path string) (Settings, error) {
	data, err := input.Bytes(path, maxResolvConf)
	if err != nil {
		return Settings{}, err
	}
	text, err := io.ReadAll(input.Reader(bytes.NewReader(data)))
	if err != nil {
		return Settings{}, err
	}
	f, err := parse(text)
	if err != nil {
		return Settings{}, fmt.Errorf("parse %s: %w", path, err)
	}
	return f, nil
}

func parse(text []byte) (Settings, error) {
	var f Settings
	// Parse each line separately and strip comments first. The DNS library silently stops at a line over 64 KiB, lets
	// an empty search line clear the list, and reads a trailing comment as domains.
	for line := range strings.Lines(string(text)) {
		if i := strings.IndexAny(line, "#;"); i >= 0 {
			line = line[:i]
		}
		config, err := dns.ClientConfigFromReader(strings.NewReader(line))
		if err != nil {
			return Settings{}, err
		}
		if fields := strings.Fields(line); len(fields) > 1 && fields[0] == "options" {
			f.Options = append(f.Options, fields[1:]...)
		}
		for _, server := range config.Servers {
			if addr, err := netip.ParseAddr(server); err == nil {
				f.Servers = append(f.Servers, addr)
			}
		}
		if len(config.Search) > 0 {
			f.Search = slices.DeleteFunc(config.Search, func(domain string) bool { return domain == "." })
			f.Domains = append(f.Domains, f.Search...)
		}
	}
	return f, nil
}
