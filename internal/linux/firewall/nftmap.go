package firewall

import (
	"encoding/json"
	"fmt"
	"strings"
)

// lookup is an nftables map lookup that yields a rule's verdict or its NAT destination.
type lookup struct {
	key     match
	name    string // the map's name, or "" if the entries are inline
	entries []entry
}

// entry is an element of an nftables map. For a NAT destination, only verdict.target is set, and holds the address.
type entry struct {
	keys    []value
	verdict verdict
}

// match returns the condition that selects an entry.
func (l *lookup) match(e entry) match {
	m := l.key
	m.values = e.keys
	return m
}

// nftLookup reads a map expression or a vmap statement.
func nftLookup(body json.RawMessage) *lookup {
	var m struct{ Key, Data json.RawMessage }
	if json.Unmarshal(body, &m) != nil {
		return nil
	}
	out := &lookup{key: keyed(m.Key)}
	var inline struct{ Set json.RawMessage }
	if json.Unmarshal(m.Data, &out.name) == nil {
		out.name = strings.TrimPrefix(out.name, "@")
	} else if json.Unmarshal(m.Data, &inline) == nil {
		out.entries = entriesOf(inline.Set)
	}
	return out
}

func entriesOf(raw json.RawMessage) []entry {
	var pairs [][2]json.RawMessage
	if json.Unmarshal(raw, &pairs) != nil {
		return nil
	}
	var out []entry
	for _, pair := range pairs {
		r := Rule{verdict: verdict{target: addressIn(pair[1])}}
		var statement map[string]json.RawMessage
		if json.Unmarshal(pair[1], &statement) == nil {
			for name, body := range statement {
				r.statement(name, body)
			}
		}
		out = append(out, entry{valuesOf(pair[0]), r.verdict})
	}
	return out
}

// nat reads a dnat or redirect statement.
func (r *Rule) nat(kind string, body json.RawMessage) {
	var to struct {
		Family     string
		Addr, Port json.RawMessage
	}
	_ = json.Unmarshal(body, &to) // A plain redirect has no address or port.
	if to.Family != "" {          // in an inet table, the statement skips packets of the other family
		r.matches = append(r.matches, match{key: "protocol", values: []value{{word: to.Family}}})
	}
	r.verdict = verdict{kind: kind, target: addressIn(to.Addr)}
	for _, raw := range []json.RawMessage{to.Port, to.Addr} {
		var e struct{ Map json.RawMessage }
		if json.Unmarshal(raw, &e) == nil && e.Map != nil {
			r.lookup = nftLookup(e.Map)
		}
	}
}

// addressIn returns the IP address of a NAT destination, without any port. It returns "" if there is no address.
func addressIn(raw json.RawMessage) string {
	values := valuesOf(raw)
	if len(values) == 1 && values[0].parts != nil {
		values = *values[0].parts
	}
	if len(values) == 0 || !values[0].lo.IsValid() {
		return ""
	}
	return values[0].lo.String()
}

// portRange turns a comparison with a port number into the range that it selects.
func portRange(op string, right json.RawMessage) (value, bool) {
	var port int
	if json.Unmarshal(right, &port) != nil {
		return value{}, false
	}
	bounds, ok := map[string][2]int{"<": {0, port - 1}, "<=": {0, port}, ">": {port + 1, 65535}, ">=": {port, 65535}}[op]
	return value{word: fmt.Sprintf("%d-%d", bounds[0], bounds[1])}, ok
}
