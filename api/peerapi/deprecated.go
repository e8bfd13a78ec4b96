package peerapi

// GrantOf returns a member's permission for a procedure. role is the role in the member's certificate, or empty if the
// caller has no certificate. GrantOf does not check whether the node is unknown or removed.
//
// Deprecated: Handler authorizes each request. Use CheckOwn to check a Caller.
func GrantOf(role string, raft bool, procedure string) Grant {
	return Caller{Role: role, Raft: raft}.grant(procedure)
}

// Allowed reports whether a member with the given role may call the procedure. The result is also true if the member
// may call it only for its own node. The arguments are the same as for GrantOf.
//
// Deprecated: Handler authorizes each request. Use CheckOwn to check a Caller.
func Allowed(role string, raft bool, procedure string) bool {
	return GrantOf(role, raft, procedure) != Deny
}
