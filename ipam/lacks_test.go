package ipam

import (
	"testing"
	"time"

	"pgregory.net/rapid"
)

// TestLacks: each change whose loss would matter is found, although the other history has gone further.
func TestLacks(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name string
		lost []Command
		want bool
	}{
		{"a tick", []Command{Tick{time.Second}}, false},
		{"a new node", []Command{followerCmd(8)}, true},
		{"a removed node", []Command{RemoveNode{Node: nodeID(7), Force: true}}, true},
		{"a revoked token", []Command{RevokeToken{tokenID(5)}}, true},
		{"a revoked grant", []Command{DenyNetwork{sshGrant}}, true},
		{"a new grant", []Command{AllowNetwork{sqlGrant}}, true},
		{"a removed client", []Command{RemoveClient{nodeID(1), "lost"}}, true},
		{"a changed record", []Command{Set{SettingName + "db", "192.0.2.8"}}, true},
		{"a closed network", []Command{SetNetwork{Name: "staging", AllowFrom: AllowNone}}, true},
		{"a new network", []Command{lateCmd()}, true},
		{"a subnet that is given again", []Command{ClaimSubnet{nodeID(5), DefaultNetwork}}, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			member := newHistory(t).old
			ok(t, member, followerCmd(5), followerCmd(6))
			leader := restoredFrom(t, member)
			ok(t, member, tt.lost...)
			ok(t, leader, Tick{time.Minute})
			ok(t, leader, ClaimSubnet{nodeID(6), DefaultNetwork})
			equal(t, "Lacks", leader.Lacks(member), tt.want)
		})
	}
}

// TestSuccessorLacksNothing: no state lacks anything of an earlier state in its own history and generation, also after
// a restore and during a reclaim. Otherwise a healthy node would stop following.
func TestSuccessorLacksNothing(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		s := New()
		ok(t, s, InitCluster{ClusterID: clusterID, Network: DefaultNetwork, Prefix: mustPrefix("192.168.0.0/22"), SubnetBits: 26},
			tokenCmd(1), joinCmd(1))
		earlier := []*State{restoredFrom(t, s)}
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			switch rapid.IntRange(0, 24).Draw(t, "step") {
			case 0:
				s = merged(t, rapid.SampledFrom(earlier).Draw(t, "backup"), s)
			case 1, 2:
				former := rapid.SampledFrom(earlier).Draw(t, "former state")
				do(t, s, former.Holdings(nodeID(rapid.SampledFrom(propNodes).Draw(t, "reporter"))).Reclaim(s)...)
			case 3, 4:
				do(t, s, EndReclaim{})
			case 5, 6:
				do(t, s, Set{SettingName + "db", rapid.SampledFrom([]string{"", "192.0.2.1", "192.0.2.2"}).Draw(t, "record")})
			default:
				do(t, s, drawNetworks(t, s))
			}
			for _, was := range earlier {
				if was.cluster.Generation == s.cluster.Generation && s.Lacks(was) {
					t.Fatalf("the state at index %d lacks a change of its predecessor at index %d", s.index, was.index)
				}
			}
			earlier = append(earlier, restoredFrom(t, s))
		}
	})
}
