package peerapi

// GrantOf returns how far a member may go with a procedure. role is that of its certificate,
// or empty for a caller without one. It does not consider unknown and removed nodes.
//
// Deprecated: Handler authorizes each request. Use CheckOwn to check a Caller.
func GrantOf(role string, raft bool, procedure string) Grant {
	return Caller{Role: role, Raft: raft}.grant(procedure)
}

// Allowed reports whether GrantOf is other than Deny.
//
// Deprecated: Handler authorizes each request. Use CheckOwn to check a Caller.
func Allowed(role string, raft bool, procedure string) bool {
	return GrantOf(role, raft, procedure) != Deny
}
