package ipam

import (
	"bytes"
	"fmt"
	"testing"
)

// factsCmd is what node n says of itself.
func factsCmd(n int) SetFacts {
	return SetFacts{Facts{Node: nodeID(n), LAN: string(nodeID(1)), Link: mustAddr("192.0.2.1"), Key: [32]byte{byte(n), 1}, Port: 9640}}
}

func TestSetFacts(t *testing.T) {
	t.Parallel()
	s := cluster(t, 2)
	ok(t, s, factsCmd(1))
	unchanged(t, s, factsCmd(1))
	copied := factsCmd(2)
	copied.Key = factsCmd(1).Key
	refused(t, s, ErrInvalid, copied)
	refused(t, s, ErrNodeNotFound, factsCmd(9))
	for _, change := range []func(*SetFacts){
		func(c *SetFacts) { c.Port = 0 },
		func(c *SetFacts) { c.LAN = "home" },
		func(c *SetFacts) { c.Link = mustAddr("fe80::1") },
	} {
		c := factsCmd(1)
		change(&c)
		refused(t, s, ErrInvalid, c)
	}
	ok(t, s, Set{SettingRelay, string(nodeID(1))})
	ok(t, s, RemoveNode{Node: nodeID(1), Force: true})
	if _, there := s.Facts(nodeID(1)); there || s.Setting(SettingRelay) != "" {
		t.Error("a removed node has left facts behind, or is the relay")
	}
	equal(t, "check", s.Check(), nil)
}

// TestUnreachedFrom: the list raises the cluster's level only when it is used, and keeps the first LAN's empty ID.
func TestUnreachedFrom(t *testing.T) {
	t.Parallel()
	s, c := cluster(t, 2), factsCmd(1)
	level := func() int { record, _ := s.Cluster(); return record.Level }
	ok(t, s, c)
	equal(t, "the level is raised", level() >= UnreachedLevel, false)
	c.UnreachedFrom = LANsOf(string(nodeID(2)), "")
	ok(t, s, c)
	equal(t, "level", level(), UnreachedLevel)
	restored, err := Restore(bytes.NewReader(written(t, s)))
	if err != nil {
		t.Fatal(err)
	}
	f, _ := restored.Facts(c.Node)
	for lan, want := range map[string]bool{"": false, string(nodeID(2)): false, c.LAN: true, string(nodeID(3)): true} {
		equal(t, "accepts from LAN "+lan, f.AcceptsFrom(lan), want)
	}
	c.UnreachedFrom = LANsOf("home")
	refused(t, s, ErrInvalid, c)
	c.UnreachedFrom = ""
	for i := range MaxLANs + 1 {
		c.UnreachedFrom += LANsOf(fmt.Sprintf("%032x", i))
	}
	refused(t, s, ErrInvalid, c)
}

func TestSet(t *testing.T) {
	t.Parallel()
	s := cluster(t, 1)
	refused(t, New(), ErrNotInitialized, Set{SettingEncrypt, EncryptAlways})
	ok(t, s, Set{SettingEncrypt, ""}) // the first entry of its level raises that, whatever comes of it
	refused(t, s, ErrInvalid, Set{SettingEncrypt, "sometimes"})
	refused(t, s, ErrInvalid, Set{"colour", "blue"})
	refused(t, s, ErrInvalid, Set{SettingRelay, string(nodeID(9))})
	ok(t, s, Set{SettingEncrypt, EncryptAlways})
	unchanged(t, s, Set{SettingEncrypt, EncryptAlways})
	ok(t, s, Set{SettingEncrypt, ""})
	if got := s.Setting(SettingEncrypt); got != "" {
		t.Errorf("it is still %q", got)
	}
}

// TestRestoredTunnelKeys: a key that the backup gives to one node stays with whoever has it
// now. The node keeps its other facts.
func TestRestoredTunnelKeys(t *testing.T) {
	t.Parallel()
	backup := cluster(t, 2)
	old := factsCmd(1)
	ok(t, backup, old)
	copied, keyless, renewed := factsCmd(2), old, old
	copied.Key = old.Key
	keyless.Key, keyless.Port = [32]byte{}, 0
	renewed.Key = hashOf(9)
	for name, tt := range map[string]struct {
		live Command
		want SetFacts
	}{
		"nobody has it":          {factsCmd(2), old},
		"the node has a new one": {renewed, renewed},
		"another node has it":    {copied, keyless},
		"a client has it":        {AddClient{fence(t, backup, 2), mustAddr("172.16.4.9"), Client{"laptop", old.Key}}, keyless},
	} {
		t.Run(name, func(t *testing.T) {
			live := cluster(t, 2)
			ok(t, live, tt.live)
			out := merged(t, backup, live)
			got, _ := out.Facts(old.Node)
			equal(t, "facts", got, tt.want.Facts)
			equal(t, "clients", clientNames(out), clientNames(live))
			got, _ = out.Facts(nodeID(2))
			want, _ := live.Facts(nodeID(2))
			equal(t, "facts of the other node", got, want)
		})
	}
}
