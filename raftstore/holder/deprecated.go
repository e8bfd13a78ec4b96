package holder

// Held is an owner's lease.
//
// Deprecated: Use Lease.
type Held = Lease
