package ipam

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"slices"
)

// From revisionLevel on, the state records when each object of an operator last changed, and
// keeps a tombstone of each removed one. A restore and a reclaim compare these revisions, so
// that recovering an old copy does not make its objects newer.

// revisionLevel is the Level that introduced revisions.
const revisionLevel = 3

// MaxTombstones bounds the tombstones of clients, and separately those of all other objects.
// Beyond it the oldest quarter is dropped.
const MaxTombstones = 4096

// Revision is the log entry that last changed an object. The zero Revision is that of an
// object which last changed before the cluster had level 3.
type Revision struct {
	Generation uint64 `json:"generation"`
	Index      uint64 `json:"index"`
}

// Compare returns -1, 0 or +1 as r is older than, equal to or newer than o.
func (r Revision) Compare(o Revision) int {
	return cmp.Or(cmp.Compare(r.Generation, o.Generation), cmp.Compare(r.Index, o.Index))
}

func (r Revision) after(o Revision) bool { return r.Compare(o) > 0 }

// objectKind values are stored in snapshots.
type objectKind uint8

const (
	kindNetwork objectKind = iota + 1
	kindInternal
	kindNamespaces
	kindAllowFrom
	kindGrant
	kindSetting
	kindClient
	kindReclaimed // marks a network that a node brought back and no operator has confirmed
)

// object is the key of a revision. In a table of tombstones the zero object holds the horizon:
// the newest tombstone that was dropped.
type object struct {
	Kind objectKind
	ID   string
}

// maxObjectID bounds object.ID; the key of a record is the longest.
const maxObjectID = len(SettingName) + maxHostname

func compareObjects(a, b object) int {
	return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.ID, b.ID))
}

// networkObject includes the ID: a network that is created again is another one.
func networkObject(n Network) object { return object{kindNetwork, fmt.Sprint(n.Name, " ", n.ID)} }

const grantID = "%s %s %d %d"

func grantObject(g Grant) object {
	return object{kindGrant, fmt.Sprintf(grantID, g.From, g.To, g.Protocol, g.Port)}
}

func (o object) grant() (g Grant, ok bool) {
	_, err := fmt.Sscanf(o.ID, grantID, &g.From, &g.To, &g.Protocol, &g.Port)
	return g, o.Kind == kindGrant && err == nil
}

// clientObject names the credential: the name of a removed client may be given to another key.
func clientObject(key [32]byte) object { return object{kindClient, hex.EncodeToString(key[:])} }

func (o object) clientKey() (key [32]byte, ok bool) {
	raw, err := hex.DecodeString(o.ID)
	return key, copy(key[:], raw) == len(key) && o.Kind == kindClient && err == nil
}

// networkAttributes are the objects that end with their network and leave no tombstone.
func networkAttributes(name string) [4]object {
	return [...]object{{kindInternal, name}, {kindNamespaces, name}, {kindAllowFrom, name}, {kindReclaimed, name}}
}

// tombstonesOf keeps clients apart, so that changes of records cannot push out a revocation.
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

// tombstone returns when an object was removed; zero if that is not recorded.
func (t *tables) tombstone(o object) Revision {
	r, _ := t.tombstonesOf(o).get(o)
	return r
}

// age returns the last change of an object. An absent one without a tombstone may have been
// removed as late as the horizon.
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

// setRevision records that an object exists since r.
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

// now returns the revision of the entry being applied; zero below revisionLevel.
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

// Reclaimed reports whether a node brought the network back after a recovery, and no operator
// has set its access or given it a grant since.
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

// checkRevisions does not bound indexes: a member may report one of a history that was lost.
func (t *tables) checkRevisions() error {
	for _, table := range [...]*tree[object, Revision]{&t.revisions, &t.tombstones, &t.removedClients} {
		for o, r := range table.all() {
			if o.Kind > kindReclaimed || len(o.ID) > maxObjectID || r.Generation == 0 || r.Generation > t.cluster.Generation || t.cluster.Level < revisionLevel {
				return fmt.Errorf("revision %v of %.50q at level %d", r, o.ID, t.cluster.Level)
			}
		}
	}
	return nil
}
