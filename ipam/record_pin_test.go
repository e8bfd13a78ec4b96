package ipam

import "testing"

const proxyTarget = "traefik.proxy"

func setPhotos(target string) Command { return SetOverride{photos, target} }

func pinPhotos(to NameOwner) PinRecord {
	return PinRecord{Name: photos, Target: proxyTarget, To: to, Chosen: true}
}

// photosPin returns the pin of the record after a snapshot, without its revision.
func photosPin(t *testing.T, s *State) RecordPin {
	t.Helper()
	pin := restoredFrom(t, s).RecordPin(photos)
	pin.Changed = Revision{}
	return pin
}

func TestPinRecord(t *testing.T) {
	t.Parallel()
	s := cluster(t, 3)
	first := PinRecord{Name: photos, Target: proxyTarget, To: blogOn(2)}
	ok(t, s, setPhotos(proxyTarget), first)
	unchanged(t, s, setPhotos(proxyTarget))
	equal(t, "the leader's pin", photosPin(t, s), RecordPin{Owner: blogOn(2)})
	for _, bad := range []NameOwner{{}, homeProxy, {Node: "home", Name: "a b", Namespace: DefaultNamespace}} {
		refused(t, s, ErrInvalid, pinPhotos(bad))
	}
	refused(t, s, ErrInvalid, Set{Key: SettingRecordPin + photos})

	ok(t, s, pinPhotos(blogOn(3)))
	unchanged(t, s, first)
	unchanged(t, s, PinRecord{Name: "missing", Target: proxyTarget, To: blogOn(1), Chosen: true})
	unchanged(t, s, PinRecord{Name: photos, Target: "other", To: blogOn(1), Chosen: true})
	equal(t, "the operator's pin after late commands", photosPin(t, s), RecordPin{Owner: blogOn(3)})

	for _, change := range []Command{setPhotos("other"), Set{SettingName + photos, "192.0.2.7"}, Set{Key: SettingName + photos}} {
		ok(t, s, setPhotos(proxyTarget), pinPhotos(blogOn(2)), change)
		equal(t, "the pin of a replaced record", photosPin(t, s), RecordPin{})
	}
}

func TestRecordPinAndItsNode(t *testing.T) {
	t.Parallel()
	s := cluster(t, 2)
	join := joinCmd(3)
	join.Replace = blogOn(2).Node
	ok(t, s, setPhotos(proxyTarget), pinPhotos(blogOn(2)), tokenCmd(3), join)
	equal(t, "the pin after a replacement", photosPin(t, s), RecordPin{Owner: blogOn(3)})

	backup := restoredFrom(t, s)
	ok(t, s, RemoveNode{Node: nodeID(3)})
	unchanged(t, s, PinRecord{Name: photos, Target: proxyTarget, From: blogOn(3), To: blogOn(1)})
	void := RecordPin{Owner: blogOn(3), Void: true}
	equal(t, "the pin after a removal", photosPin(t, s), void)
	exact, err := backup.ForExactRestore(s, 1)
	if err != nil {
		t.Fatal(err)
	}
	equal(t, "the pin after an exact restore, which does not bring the node back", photosPin(t, exact), void)
	ok(t, s, pinPhotos(blogOn(1)))
	equal(t, "the operator's new pin", photosPin(t, s), RecordPin{Owner: blogOn(1)})
}

func TestVoidRecordPin(t *testing.T) {
	t.Parallel()
	s := cluster(t, 2)
	nas := NameOwner{Node: blogOn(2).Node, Name: "traefik", External: true, Namespace: "external"}
	voidBy := func(node NodeID) Command { return VoidRecordPin{node, photos, s.RecordPin(photos).Changed} }
	ok(t, s, setPhotos(proxyTarget), pinPhotos(blogOn(2)))
	unchanged(t, s, voidBy(nodeID(2)))
	ok(t, s, pinPhotos(nas))
	unchanged(t, s, voidBy(nodeID(1)))

	void := voidBy(nodeID(2))
	ok(t, s, void)
	equal(t, "the pin of a removed service", photosPin(t, s), RecordPin{Owner: nas, Void: true})
	ok(t, s, pinPhotos(nas))
	unchanged(t, s, void)
	equal(t, "the pin of a new service", photosPin(t, s), RecordPin{Owner: nas})
}

func TestRecordPinAfterRestore(t *testing.T) {
	t.Parallel()
	set, remove := setPhotos(proxyTarget), Set{Key: SettingName + photos}
	pinned := []Command{set, pinPhotos(blogOn(1))}
	for _, tt := range []struct {
		name         string
		saved, later []Command
		want         NameOwner
	}{
		{"added", nil, pinned, blogOn(1)},
		{"pinned", []Command{set}, pinned, blogOn(1)},
		{"pinned anew", pinned, []Command{pinPhotos(blogOn(2))}, blogOn(2)},
		{"pointed elsewhere", pinned, []Command{setPhotos("other")}, NameOwner{}},
		{"removed", pinned, []Command{remove}, blogOn(1)},
	} {
		t.Run(tt.name, func(t *testing.T) {
			live := cluster(t, 2)
			ok(t, live, append([]Command{SetOverride{"other.example.com", "192.0.2.1"}}, tt.saved...)...)
			backup := restoredFrom(t, live)
			ok(t, live, tt.later...)
			restored := func(s *State, err error) NameOwner {
				if err != nil {
					t.Fatal(err)
				}
				return photosPin(t, s).Owner
			}
			equal(t, "beside the live state", restored(backup.ForRestore(live, 1)), tt.want)
			equal(t, "exactly", restored(backup.ForExactRestore(live, 1)), photosPin(t, backup).Owner)
			equal(t, "alone", restored(backup.ForRestore(nil, 1)), photosPin(t, backup).Owner)
		})
	}
}
