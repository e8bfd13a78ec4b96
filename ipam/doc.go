// Package ipam is the replicated state of Stellar's address management: networks,
// nodes, subnets, leases and reservations, and the commands that change them.
//
// It is pure: no clock, no randomness, no input or output, no goroutines. The
// same entries in the same order make the same state on every node, in every
// version; Hash proves it. A refused command is a result and changes nothing.
// Whoever uses a State serialises the calls to it; only a Snapshot may be used
// beside later Applies.
//
// The node that holds a subnet picks its addresses (Picker). The state checks that
// the sender holds the subnet at this epoch and that no other owner has the address.
//
// What was committed can be lost: to the restore of a backup (ForRestore) or to the
// recovery of a cluster without its majority (RaiseGeneration). Both start a new
// generation, in which no subnet is handed out before the nodes have claimed what
// they hold (Holdings) and the operator has ended the re-claim (EndReclaim). A restore
// keeps the newer version of each object of an operator (Revision).
//
// Members with older programs stop at an entry that they cannot read. So each command,
// field and enum value that came later has a level (level.go), and is not written before
// all members have it. The same holds for snapshots: what is new is in tables of its own,
// which only commands of that level fill, and an empty table leaves no trace in a
// snapshot (record.go).
package ipam
