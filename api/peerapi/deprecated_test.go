package peerapi

import (
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/stellar/peer/v1/peerv1connect"
	v1 "stellar.io/stellar/api/stellar/v1/stellarv1connect"
)

func TestDeprecatedGrantOf(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		role      string
		raft      bool
		procedure string
		want      Grant
	}{
		{api.RoleServer, true, RaftProtocol, Allow},
		{api.RoleServer, false, RaftProtocol, Deny},
		{api.RoleNode, false, v1.NodesDrainProcedure, Own},
		{api.RoleNode, true, v1.ClusterCreateTokenProcedure, Deny},
		{"", false, peerv1connect.JoinJoinProcedure, Allow},
		{"", false, v1.AgentStatusProcedure, Deny},
		{api.RoleServer, true, "/stellar.v1.Agent/Unknown", Deny},
	} {
		if got := GrantOf(tc.role, tc.raft, tc.procedure); got != tc.want {
			t.Errorf("GrantOf(%q, %t, %s) = %s, want %s", tc.role, tc.raft, tc.procedure, got, tc.want)
		}
		if got := Allowed(tc.role, tc.raft, tc.procedure); got != (tc.want != Deny) {
			t.Errorf("Allowed(%q, %t, %s) = %t with grant %s", tc.role, tc.raft, tc.procedure, got, tc.want)
		}
	}
}
