package membership

// OldestLevel is the lowest ipam.Level whose agents can run beside this program. The stored data of all lower levels
// still opens, and may list members with their old versions. The leader does not wait for those members before it uses
// the features of this level; see raftstore.Config.OldestLevel.
const OldestLevel = 9
