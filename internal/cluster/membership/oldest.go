package membership

// OldestLevel is the lowest ipam.Level whose agents can run beside this program. The stored data of all lower levels
// still opens, and may list members with their old versions.
const OldestLevel = 8
