package ipam

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"slices"
)

// From revisionLevel on, the state records when each operator-managed object last changed, and keeps a tombstone for
// each removed object. Restores and reclaims compare these revisions, so that objects from an old backup do not
// override newer changes.

// revisionLevel is the Level that introduced revisions.
const revisionLevel = 3

// MaxTombstones is the maximum size of a tombstone table. There is one table for clients and one for all other objects.
// When a table overflows, the oldest quarter of its entries is dropped.
const MaxTombstones = 4096

// Revision identifies the log entry that last changed an object. It is zero if the object has not changed since the
// cluster reached Level 3.
type Revision struct {
	Generation uint64 `json:"generation"`
	Index      uint64 `json:"index"`
}

// Compare returns -1, 0 or +1 as r is older than, equal to or newer than o.
func (r Revision) Compare(o Revision) int {
	return cmp.Or(cmp.Compare(r.Generation, o.Generation), cmp.Compare(r.Index, o.Index))
}

func (r Revision) after(o Revision) bool { return r.Compare(o) > 0 }

// objectKind is the type of an object. Its values are stored in snapshots, and must not change.
type objectKind uint8

const (
	kindNetwork objectKind = iota + 1
	kindInternal
	kindNamespaces
	kindAllowFrom
	kindGrant
	kindSetting
	kindClient
	kindReclaimed // marks a network that ReclaimNetwork restored, until an operator confirms it
)

// object is the key in the tables of revisions and tombstones. A tombstone table uses the zero key for its horizon,
// which is the revision of the newest pruned tombstone.
type object struct {
	Kind objectKind
	ID   string
}

// maxObjectID is the maximum length of object.ID. DNS records have the longest IDs.
const maxObjectID = len(SettingName) + maxHostname

func compareObjects(a, b object) int {
	return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.ID, b.ID))
}

// networkObject returns a network's revision key. The key includes the ID, so that a recreated network counts as a
// different object.
func networkObject(n Network) object { return object{kindNetwork, fmt.Sprint(n.Name, " ", n.ID)} }

const grantID = "%s %s %d %d"

func grantObject(g Grant) object {
	return object{kindGrant, fmt.Sprintf(grantID, g.From, g.To, g.Protocol, g.Port)}
}

func (o object) grant() (g Grant, ok bool) {
	_, err := fmt.Sscanf(o.ID, grantID, &g.From, &g.To, &g.Protocol, &g.Port)
	return g, o.Kind == kindGrant && err == nil
}

// clientObject returns a client's revision key. It uses the public key, because a new client may reuse the name of a
// removed client.
func clientObject(key [32]byte) object { return object{kindClient, hex.EncodeToString(key[:])} }

func (o object) clientKey() (key [32]byte, ok bool) {
	raw, err := hex.DecodeString(o.ID)
	return key, copy(key[:], raw) == len(key) && o.Kind == kindClient && err == nil
}

// networkAttributes returns the revision keys of a network's attributes. They are deleted with the network, and leave
// no tombstones.
func networkAttributes(name string) [4]object {
	return [...]object{{kindInternal, name}, {kindNamespaces, name}, {kindAllowFrom, name}, {kindReclaimed, name}}
}

// tombstonesOf returns the tombstone table for an object. Clients have a separate table, so that deleting many DNS
// records cannot evict a client's revocation.
func (t *tables) tombstonesOf(o object) *tree[object, Revision] {
	if o.Kind == kindClient {
		return &t.removedClients
	}
	return &t.tombstones
}

// revision returns when an existing object last changed.
func (t *tables) revision(o object) Revision {
	r, _ := t.revisions.get(o)
	return r
}

// tombstone returns the revision at which an object was removed, or zero if no removal is recorded.
func (t *tables) tombstone(o object) Revision {
	r, _ := t.tombstonesOf(o).get(o)
	return r
}

// age returns the revision at which an object was last changed or removed. If a missing object has no tombstone, its
// tombstone may have been pruned, so age returns the newest pruned revision.
func (t *tables) age(o object, exists bool) Revision {
	if exists {
		return t.revision(o)
	}
	r, ok := t.tombstonesOf(o).get(o)
	if !ok {
		r, _ = t.tombstonesOf(o).get(object{})
	}
	return r
}

// setRevision records that an object last changed at r, and deletes its tombstone.
func (t *tables) setRevision(o object, r Revision) {
	t.tombstonesOf(o).delete(o)
	if r == (Revision{}) {
		t.revisions.delete(o)
		return
	}
	t.revisions.set(o, r)
}

// setTombstone records that an object was removed at r, unless a later removal is known.
func (t *tables) setTombstone(o object, r Revision) {
	t.revisions.delete(o)
	if r.after(t.tombstone(o)) {
		t.tombstonesOf(o).set(o, r)
		pruneTombstones(t.tombstonesOf(o))
	}
}

func pruneTombstones(table *tree[object, Revision]) {
	if table.len() <= MaxTombstones {
		return
	}
	type row struct {
		object
		Revision
	}
	rows := make([]row, 0, table.len())
	for o, r := range table.all() {
		if o != (object{}) {
			rows = append(rows, row{o, r})
		}
	}
	slices.SortStableFunc(rows, func(a, b row) int { return a.Compare(b.Revision) })
	rows = rows[:len(rows)-MaxTombstones*3/4]
	for _, r := range rows {
		table.delete(r.object)
	}
	if horizon, _ := table.get(object{}); rows[len(rows)-1].after(horizon) {
		table.set(object{}, rows[len(rows)-1].Revision)
	}
}

// now returns the current logical time, which is the revision of the log entry being applied. It is zero if the cluster
// does not record revisions yet; see revisionLevel.
func (t *tx) now() Revision {
	if !t.atLevel(revisionLevel) {
		return Revision{}
	}
	return Revision{t.cluster.Generation, t.index}
}

func (t *tx) changed(o object) { t.setRevision(o, t.now()) }
func (t *tx) removed(o object) { t.setTombstone(o, t.now()) }

// Created returns the revision at which a network was created, last grew, or was brought back by a restore.
func (s *State) Created(n Network) Revision { return s.revision(networkObject(n)) }

// Reclaimed reports whether ReclaimNetwork restored the network and no operator has confirmed it yet. Setting the
// network's access or adding a grant confirms it.
func (s *State) Reclaimed(network string) bool {
	_, marked := s.revisions.get(object{kindReclaimed, network})
	return marked
}

func (e *encoder) revision(o object, r Revision) {
	e.byte(byte(o.Kind))
	e.text(o.ID)
	e.uint(r.Generation)
	e.uint(r.Index)
}

func (d *decoder) revision() (object, Revision) {
	return object{objectKind(d.byte()), d.text()}, Revision{d.uint(), d.uint()}
}

// checkRevisions validates all revisions and tombstones. It accepts any log index, because a member may report an index
// from a log that was lost in a recovery.
func (t *tables) checkRevisions() error {
	for _, table := range [...]*tree[object, Revision]{&t.revisions, &t.tombstones, &t.removedClients} {
		for o, r := range table.all() {
			validObject := o.Kind <= kindReclaimed && len(o.ID) <= maxObjectID
			validGeneration := r.Generation != 0 && r.Generation <= t.cluster.Generation
			if !validObject || !validGeneration || t.cluster.Level < revisionLevel {
				return fmt.Errorf("revision %v of %.50q at level %d", r, o.ID, t.cluster.Level)
			}
		}
	}
	return nil
}
