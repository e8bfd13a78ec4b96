package ipam

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// scattered returns n addresses that cannot be merged.
func scattered(n int) string {
	var words []string
	for i := range n {
		words = append(words, fmt.Sprintf("203.0.113.%d/32", 2*i))
	}
	return strings.Join(words, ",")
}

func TestParseAllowFrom(t *testing.T) {
	t.Parallel()
	for in, want := range map[string]AllowFrom{
		"any": AllowAny, " NONE ": AllowNone, "Private,private": AllowPrivate,
		"0.0.0.0/0": AllowAny, "128.0.0.0/1,private,0.0.0.0/1": AllowAny,
		"192.0.2.7":                             "192.0.2.7/32",
		"203.0.113.0/24, 192.0.2.0/24,":         "192.0.2.0/24,203.0.113.0/24",
		"10.1.0.0/16 10.0.0.0/8":                "10.0.0.0/8",
		"10.0.0.2/31,10.0.0.1,10.0.0.0":         "10.0.0.0/30",
		"10.0.1.0/24,10.0.2.0/24":               "10.0.1.0/24,10.0.2.0/24",
		"203.0.113.0/24,192.168.1.0/24,PRIVATE": "private,203.0.113.0/24",
		scattered(MaxAllowFrom):                 AllowFrom(scattered(MaxAllowFrom)),
	} {
		if got, err := ParseAllowFrom(in); got != want || err != nil {
			t.Errorf("%q: got %q (%v), want %q", in, got, err, want)
		}
	}
	for in, want := range map[string]string{
		"": "no source", " , ": "no source", "all": "use none, private, any", "10.0.0.0/33": "use none, private, any",
		"10.0.0.1/8": "use 10.0.0.0/8 for the network or 10.0.0.1 for the host",
		"fd00::/8":   "IPv6", "::ffff:10.0.0.1": "IPv6", "fe80::1%eth0": "IPv6", "0.0.0.0": "use any or none",
		"none,10.0.0.0/8": "none cannot be combined", "private,any": "any cannot be combined",
		scattered(MaxAllowFrom + 1): "65 (maximum 64)", strings.Repeat("x", 100_000): "too long", strings.Repeat("x", 4000): "source",
	} {
		if _, err := ParseAllowFrom(in); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), want) || len(err.Error()) > 200 {
			t.Errorf("%.40q: got %v, want %q", in, err, want)
		}
	}
}

func TestAllowFromPrefixes(t *testing.T) {
	t.Parallel()
	for in, want := range map[AllowFrom]string{
		"": "[0.0.0.0/0]", AllowAny: "[0.0.0.0/0]", AllowNone: "[]", "garbage": "[]",
		AllowPrivate:          "[10.0.0.0/8 100.64.0.0/10 169.254.0.0/16 172.16.0.0/12 192.168.0.0/16]",
		"private,160.0.0.0/3": "[10.0.0.0/8 100.64.0.0/10 160.0.0.0/3 192.168.0.0/16]",
	} {
		equal(t, string(in), fmt.Sprint(in.Prefixes()), want)
	}
}

// TestAllowFromKeepsSources: the canonical form is stable and allows exactly the input's addresses.
func TestAllowFromKeepsSources(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		base := addrToUint(mustAddr("9.255.255.240")) // the second half is private
		var words []string
		var in []netip.Prefix
		for _, offset := range rapid.SliceOfN(rapid.Uint32Range(0, 31), 1, 20).Draw(t, "offsets") {
			p := netip.PrefixFrom(uintToAddr(base+offset), rapid.IntRange(28, 32).Draw(t, "bits")).Masked()
			words, in = append(words, p.String()), append(in, p)
		}
		if rapid.Bool().Draw(t, "private") {
			words, in = append(words, "private"), append(in, privatePrefixes()...)
		}
		a, err := ParseAllowFrom(strings.Join(words, ","))
		if err = errors.Join(err, a.validate()); err != nil {
			t.Fatal(err)
		}
		for offset := range uint32(34) {
			addr := uintToAddr(base - 1 + offset)
			if want := slices.ContainsFunc(in, func(p netip.Prefix) bool { return p.Contains(addr) }); a.Contains(addr) != want {
				t.Fatalf("%s contains %s: want %t", a, addr, want)
			}
		}
	})
}

func TestSetAllowFrom(t *testing.T) {
	t.Parallel()
	s := cluster(t, 1)
	version := func() int { return int(binary.BigEndian.Uint32(written(t, s)[8:])) }
	ok(t, s, stagingCmd())
	equal(t, "never set", []AllowFrom{s.AllowFrom(DefaultNetwork), s.AllowFrom("staging")}, []AllowFrom{AllowAny, AllowAny})
	equal(t, "snapshot format of level 2", version(), 4)
	for _, name := range []string{DefaultNetwork, "staging"} {
		out := ok(t, s, SetNetwork{Name: name, AllowFrom: AllowNone})
		n, _ := s.Network(name)
		equal(t, "deltas", out.Deltas, []Delta{NetworkPut{n}})
		equal(t, "index of the change", s.Access(name).Changed, out.Index)
		unchanged(t, s, SetNetwork{Name: name, AllowFrom: AllowNone})
		ok(t, s, SetNetwork{Name: name, Namespaces: "default"})
		equal(t, name, restoredFrom(t, s).AllowFrom(name), AllowNone)
	}
	equal(t, "snapshot format of level 3", version(), 5)
	refused(t, s, ErrInvalid, SetNetwork{Name: "staging", AllowFrom: "10.0.0.1"})
	refused(t, s, ErrInvalid, SetNetwork{Name: "staging", AllowFrom: AllowAny, Namespaces: "b a"})

	again := stagingCmd()
	unchanged(t, s, again)
	again.AllowFrom = AllowPrivate
	refused(t, s, ErrNetworkExists, again)
	ok(t, s, RemoveNetwork{Name: "staging"}, stagingCmd())
	equal(t, "created again without sources", s.AllowFrom("staging"), AllowAny)
	ok(t, s, RemoveNetwork{Name: "staging"}, again)
	unchanged(t, s, again)
	equal(t, "created again", s.AllowFrom("staging"), AllowPrivate)
}

func TestInitAllowFrom(t *testing.T) {
	t.Parallel()
	s, c := New(), initCmd()
	c.AllowFrom = "Private"
	refused(t, s, ErrInvalid, c)
	c.AllowFrom = AllowPrivate
	ok(t, s, c)
	unchanged(t, s, c)
	equal(t, "sources", restoredFrom(t, s).AllowFrom(DefaultNetwork), AllowPrivate)
	c.AllowFrom = AllowNone
	refused(t, s, ErrAlreadyInitialized, c)
}

func TestForRestoreAllowFrom(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name               string
		backup, live, want AllowFrom
		backupIsNewer      bool
	}{
		{"backup from before the upgrade", "", AllowNone, AllowNone, false},
		{"narrowed since", AllowAny, AllowPrivate, AllowPrivate, false},
		{"widened since", AllowNone, AllowAny, AllowAny, false},
		{"live has lost the setting", AllowPrivate, "", AllowPrivate, false},
		{"newer backup is narrower", "10.0.0.0/8", AllowPrivate, "10.0.0.0/8", true},
		{"newer backup is wider", AllowAny, AllowPrivate, AllowPrivate, true},
		{"newer backup lacks the setting", "", AllowNone, AllowNone, true},
	} {
		backup, live := cluster(t, 1), cluster(t, 1)
		ok(t, backup, SetNetwork{Name: DefaultNetwork, AllowFrom: tt.backup})
		ok(t, live, SetNetwork{Name: DefaultNetwork, AllowFrom: tt.live})
		if tt.backupIsNewer {
			ok(t, backup, RaiseGeneration{2})
		}
		equal(t, tt.name, merged(t, backup, live).AllowFrom(DefaultNetwork), tt.want)
	}

	live, c := cluster(t, 1), stagingCmd()
	c.AllowFrom = AllowNone
	ok(t, live, c)
	backup := restoredFrom(t, live)
	equal(t, "recovered in place", merged(t, backup, New()).AllowFrom("staging"), AllowNone)
	ok(t, live, RemoveNetwork{Name: "staging"})
	equal(t, "removed since", merged(t, backup, live).AllowFrom("staging"), AllowNone)
	c.AllowFrom = AllowPrivate
	ok(t, live, c)
	equal(t, "created again since", merged(t, backup, live).AllowFrom("staging"), AllowPrivate)
}
