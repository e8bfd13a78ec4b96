package holder

// Held is the former name of Lease.
//
// Deprecated: Use Lease.
type Held = Lease
