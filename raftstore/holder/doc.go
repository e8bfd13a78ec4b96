// Package holder hands out the addresses of a subnet that this node holds. The cluster
// agrees on who holds the subnet; inside it the holder alone decides, and the replicated
// state records its decisions.
//
// What it promises:
//
//   - No two owners have one address. The holder hands it out only when neither the
//     journal nor the kernel nor an unresolved reservation says that it is in use.
//   - A released address whose bind is unresolved goes only to its last owner, or to a
//     request that names it (BindRequest.Want or Prefer).
//   - A lease that was reported survives the loss of power: Bind returns after the
//     journal's fsync and, while a leader answers, after the commit.
//   - Without an answer within Config.CommitWait the holder goes on alone: the same
//     address and request id, provisional, replicated when the cluster is back. All
//     further leases are provisional at once until a commit has succeeded.
//   - Bind and Release are idempotent by owner. An owner includes the creation time
//     of its container: a container that reuses an id is another owner.
//   - The holder picks no address before Adopt knows the interfaces in the kernel. The
//     kernel overrules the journal and the journal the replica. Adopt keeps leases that
//     only the replica has: nothing else is left of them when the journal is lost.
//
// A reconciler makes the replica follow the journal: desired is the journal, actual is
// the replica, plan.go computes the difference, replicate.go proposes it.
package holder
