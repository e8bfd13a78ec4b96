package firewall

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"stellar.io/stellar/internal/linux/noderules/layout"
)

// priorities of the tables of iptables at their hooks.
var priorities = map[string]int{"raw": -300, "mangle": -150, "filter": 0, "security": 50, "nat": 100}

// dockerChain accepts the packets of Docker's bridges that Stellar's nftables table has marked.
const dockerChain = layout.IptablesDocker

var markMatch = regexp.MustCompile(`-m mark --mark \S+ `)

// ParseIptables reads what PROGRAM-save prints; program is iptables-nft, iptables-legacy,
// ip6tables-nft or ip6tables-legacy.
func ParseIptables(program, text string) Ruleset {
	var out Ruleset
	table := ""
	family, _, _ := strings.Cut(program, "tables")
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		switch {
		case line == "" || line[0] == '#':
			if strings.Contains(line, "is incompatible") {
				out.Doubts = append(out.Doubts, program+": "+strings.TrimLeft(line, "# "))
			}
			if rest, ok := strings.CutPrefix(line, "# Table `"); ok && strings.Contains(rest, "incompatible base-chains") {
				name, _, _ := strings.Cut(rest, "'")
				out.Partial = append(out.Partial, name)
			}
		case line[0] == '*':
			table = line[1:]
		case line[0] == ':':
			f := strings.Fields(line[1:])
			if len(f) < 2 {
				continue
			}
			c := &Chain{Program: program, Family: family, Table: table, Name: f[0]}
			if f[1] != "-" { // a chain of the user's has no policy
				c.Hook, c.Policy, c.Prio, c.Type = strings.ToLower(f[0]), strings.ToLower(f[1]), priorities[table], "filter"
				if table == "nat" {
					c.Type = "nat"
				}
			}
			out.Chains = append(out.Chains, c)
		case strings.HasPrefix(line, "-A "):
			name, spec, _ := strings.Cut(line[len("-A "):], " ")
			if name == dockerChain { // the packets that are asked about have that mark
				spec = markMatch.ReplaceAllString(spec, "")
			}
			if c := out.chain(&Chain{Program: program, Family: family, Table: table}, name); c != nil {
				c.Rules = append(c.Rules, iptablesRule(spec))
			}
		}
	}
	return out
}

// iptablesTarget is what a target does with a packet, "" for what lets it go on.
func iptablesTarget(name string) verdict {
	switch name {
	case "ACCEPT", "DROP", "REJECT", "RETURN", "MASQUERADE", "SNAT", "DNAT", "REDIRECT":
		return verdict{kind: strings.ToLower(name)}
	case "NETMAP":
		return verdict{kind: "dnat"}
	case "LOG", "NFLOG", "MARK", "CONNMARK", "CT", "NOTRACK", "TCPMSS", "CHECKSUM", "TRACE", "TOS", "DSCP", "CLASSIFY", "SET", "ULOG",
		"TTL", "HL", "SECMARK", "CONNSECMARK", "AUDIT", "TEE", "":
		return verdict{}
	}
	return verdict{kind: "jump", target: name}
}

// partial are the extensions that select by what a packet is not known by here;
// what is in neither list cannot be judged.
var partial = []string{
	"tcp", "udp", "icmp", "icmp6", "sctp", "dccp", "udplite", "multiport", "statistic", "length", "time", "connlimit",
	"recent", "tos", "dscp", "ttl", "hl", "esp", "ah", "tcpmss", "quota", "string", "u32", "bpf",
}

func iptablesRule(spec string) Rule {
	r := Rule{Text: spec}
	words := split(spec)
	next := func(i int) string {
		if i+1 < len(words) {
			return words[i+1]
		}
		return ""
	}
	negate := false
	for i := 0; i < len(words); i++ {
		v := next(i)
		switch words[i] {
		case "!":
			negate = true
			continue
		case "-i", "-o":
			key := map[string]string{"-i": "iifname", "-o": "oifname"}[words[i]]
			if head, ok := strings.CutSuffix(v, "+"); ok {
				v = head + "*"
			}
			r.matches = append(r.matches, match{key: key, negate: negate, values: []value{{word: v}}})
		case "-s", "-d":
			key := map[string]string{"-s": "ip saddr", "-d": "ip daddr"}[words[i]]
			r.matches = append(r.matches, match{key: key, negate: negate, values: []value{valueOf(v)}})
		case "--src-range", "--dst-range":
			key := map[string]string{"--src-range": "ip saddr", "--dst-range": "ip daddr"}[words[i]]
			r.matches = append(r.matches, match{key: key, negate: negate, values: []value{valueOf(v)}})
		case "--match-set":
			r.matches = append(r.matches, ipsetMatches(v, next(i+1), negate)...)
		case "-p":
			r.matches = append(r.matches, match{key: "l4proto", part: true, negate: negate, values: []value{{word: v}}})
		case "--dport", "--dports":
			m := match{key: "th dport", part: true, negate: negate}
			for s := range strings.SplitSeq(v, ",") {
				m.values = append(m.values, value{word: strings.Replace(s, ":", "-", 1)})
			}
			r.matches = append(r.matches, m)
		case "--ctorigdstport":
			r.matches = append(r.matches, match{key: "ct original dport", part: true, negate: negate, values: []value{{word: strings.Replace(v, ":", "-", 1)}}})
		case "--tcp-flags":
			r.matches = append(r.matches, tcpFlags(v, next(i+1), negate))
		case "-f", "--sport", "--sports", "--ports", "--syn", "--tcp-option":
			r.matches, negate = append(r.matches, match{part: true}), false
			continue // what follows is its value, or no word of ours
		case "-m":
			r.extension(v)
		case "--ctstate", "--state":
			var values []value
			for s := range strings.SplitSeq(strings.ToLower(v), ",") {
				values = append(values, value{word: s})
			}
			r.matches = append(r.matches, match{key: "ct state", negate: negate, values: values})
		case "--dst-type", "--src-type", "--ctstatus":
			key := map[string]string{"--dst-type": "dst type", "--src-type": "src type", "--ctstatus": "ct status"}[words[i]]
			m := match{key: key, negate: negate}
			for s := range strings.SplitSeq(strings.ToLower(v), ",") {
				m.values = append(m.values, value{word: strings.ReplaceAll(s, "_", "-")})
			}
			r.matches = append(r.matches, m)
		case "--ctdir", "--ctproto", "--ctorigsrc", "--ctorigdst", "--ctreplsrc", "--ctrepldst", "--ctexpire":
			r.matches = append(r.matches, match{})
		case "-j":
			r.verdict = iptablesTarget(v)
			if next(i+1) == "--to-destination" {
				r.verdict.target = destinationOf(next(i + 2))
			}
			return r
		case "-g":
			r.verdict = verdict{kind: "goto", target: v}
			return r
		default: // an option of an extension, which was judged as a whole
			continue
		}
		negate = false
		i++
	}
	return r
}

// tcpFlags returns the match for `--tcp-flags mask set`. It distinguishes only a connection's first packet from all others.
func tcpFlags(mask, set string, negate bool) match {
	ofFirstPacket := "NONE"
	if strings.Contains(mask, "SYN") {
		ofFirstPacket = "SYN"
	}
	return match{key: keyFirstPacket, part: true, negate: negate, values: []value{{word: strconv.FormatBool(set == ofFirstPacket)}}}
}

// destinationOf returns the address of a --to-destination, which may have a port or a range of ports.
func destinationOf(to string) string {
	end := ":"
	if strings.Count(to, ":") > 1 {
		end = "]"
	}
	address, _, _ := strings.Cut(strings.TrimPrefix(to, "["), end)
	return address
}

func (r *Rule) extension(name string) {
	switch {
	case name == "comment" || name == "conntrack" || name == "state" || name == "addrtype":
	case slices.Contains([]string{"tcp", "udp", "multiport", "iprange", "set"}, name): // their options follow
	case slices.Contains([]string{"rt", "frag", "hbh", "dst", "mh"}, name):
		r.matches = append(r.matches, match{protocol: withExtensionHeader})
	case name == "limit" || name == "hashlimit":
		r.matches = append(r.matches, match{key: keyRate, part: true})
	case slices.Contains(partial, name):
		r.matches = append(r.matches, match{part: true})
	default:
		r.matches = append(r.matches, match{})
	}
}

// split cuts a rule into words, of which quoted ones may have spaces.
func split(spec string) []string {
	var out []string
	var word strings.Builder
	quoted, begun := false, false
	for i := 0; i < len(spec); i++ {
		switch c := spec[i]; {
		case c == '"':
			quoted, begun = !quoted, true
		case c == '\\' && quoted && i+1 < len(spec):
			i++
			word.WriteByte(spec[i])
		case c == ' ' && !quoted:
			if begun {
				out = append(out, word.String())
			}
			word.Reset()
			begun = false
		default:
			word.WriteByte(c)
			begun = true
		}
	}
	if begun {
		out = append(out, word.String())
	}
	return out
}
