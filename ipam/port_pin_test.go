package ipam

import (
	"strings"
	"testing"
)

var (
	homeProxy  = NameOwner{Node: "home", Project: "traefik", Service: "traefik", Connected: true}
	atticProxy = NameOwner{Node: "attic", Name: "traefik", External: true}
)

// pinCmd returns the command with which node 1 pins its port 25 in s.
func pinCmd(s *State, target NameOwner) PinPortForward {
	port := listenPort(1, 25, 1)
	return PinPortForward{Node: nodeID(1), Port: port, Added: s.PortRevision(port), Target: target}
}

// pins returns the pin of each forward, the oldest forward first.
func pins(s *State) (all []NameOwner) {
	for _, f := range s.PortForwards() {
		all = append(all, f.Pin)
	}
	return all
}

func TestPinPortForward(t *testing.T) {
	t.Parallel()
	s := cluster(t, 2)
	ok(t, s, forwardCmd(1, 25, 1))
	ok(t, s, forwardCmd(1, 80, 1))
	pin := pinCmd(s, homeProxy)
	ok(t, s, pin)
	byOtherNode := pinCmd(s, atticProxy)
	byOtherNode.Node = nodeID(2)
	refused(t, s, ErrInvalid, byOtherNode)
	for _, bad := range []NameOwner{{}, {Node: "home"}, {Node: "home", Name: "a b"}, {Node: "home", Service: "web"}} {
		refused(t, s, ErrInvalid, pinCmd(s, bad))
	}

	unchanged(t, s, pin)
	unchanged(t, s, forwardCmd(1, 25, 1))
	ok(t, s, restrictCmd(25, deskList))
	equal(t, "pins, with the pinned port still the oldest", pins(restoredFrom(t, s)), []NameOwner{homeProxy, {}})
	if s.checkSetting(pin.Port.pinKey(), "") == nil {
		t.Error("Set, which older members apply, can remove a pin")
	}

	ok(t, s, RemovePortForward{pin.Port})
	unchanged(t, s, pin)
	ok(t, s, forwardCmd(1, 25, 1))
	unchanged(t, s, pin)
	equal(t, "pins after the port was added anew", pins(s), []NameOwner{{}, {}})
	ok(t, s, pinCmd(s, atticProxy), RemoveNode{Node: nodeID(1)})
	equal(t, "pins after the listener's removal", pins(restoredFrom(t, s)), []NameOwner(nil))
}

func TestPinPortForwardLimits(t *testing.T) {
	t.Parallel()
	s := cluster(t, 1)
	ok(t, s, forwardCmd(1, 25, 1))
	data, err := Envelope{Commands: []Command{pinCmd(s, homeProxy)}}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	if level, _, err := EntryLevel(data); level != PortPinLevel || err != nil {
		t.Errorf("level %d (%v), want %d", level, err, PortPinLevel)
	}
	longest := strings.Repeat("x", maxHostname)
	ok(t, s, pinCmd(s, NameOwner{Node: "home", Project: longest, Service: longest, Name: longest}))
	equal(t, "the longest pin after a snapshot", pins(restoredFrom(t, s)), pins(s))
	if pinCmd(s, NameOwner{Node: "home", Name: longest + "x"}).checkSizes() == nil {
		t.Error("a name above the limit is accepted")
	}
}

// A restore keeps the newest pin, and brings back no pin that `port rm` has ended.
func TestPinAfterRestore(t *testing.T) {
	t.Parallel()
	var none NameOwner
	for _, tt := range []struct {
		name       string
		saved      NameOwner
		addedAnew  bool
		later      NameOwner
		besideLive NameOwner
	}{
		{name: "unchanged", saved: homeProxy, besideLive: homeProxy},
		{name: "pinned later", later: homeProxy, besideLive: homeProxy},
		{name: "added anew", saved: homeProxy, addedAnew: true},
		{name: "moved", saved: homeProxy, addedAnew: true, later: atticProxy, besideLive: atticProxy},
	} {
		t.Run(tt.name, func(t *testing.T) {
			live := cluster(t, 2)
			ok(t, live, forwardCmd(1, 25, 1))
			if tt.saved != none {
				ok(t, live, pinCmd(live, tt.saved))
			}
			backup := restoredFrom(t, live)
			if tt.addedAnew {
				ok(t, live, RemovePortForward{listenPort(1, 25, 1)})
				ok(t, live, forwardCmd(1, 25, 1))
			}
			if tt.later != none {
				ok(t, live, pinCmd(live, tt.later))
			}
			restored := func(s *State, err error) []NameOwner {
				if err != nil {
					t.Fatal(err)
				}
				return pins(restoredFrom(t, s))
			}
			equal(t, "beside the live state", restored(backup.ForRestore(live, 1)), []NameOwner{tt.besideLive})
			equal(t, "exactly", restored(backup.ForExactRestore(live, 1)), []NameOwner{tt.saved})
			equal(t, "alone", restored(backup.ForRestore(nil, 1)), []NameOwner{tt.saved})
		})
	}
}

// A pin leaves with its port if a restore drops the port, here for a newer port that overlaps it.
func TestRestoreDropsPinWithPort(t *testing.T) {
	t.Parallel()
	live := cluster(t, 1)
	backup := restoredFrom(t, live)
	ok(t, backup, forwardCmd(1, 25, 1))
	ok(t, backup, pinCmd(backup, homeProxy))
	ok(t, live, forwardCmd(1, 80, 1))
	ok(t, live, forwardCmd(1, 81, 1))
	ok(t, live, forwardCmd(1, 24, 2))
	merged, err := backup.ForRestore(live, 1)
	if err != nil {
		t.Fatal(err)
	}
	equal(t, "pins", pins(restoredFrom(t, merged)), []NameOwner{{}, {}, {}})
}

func TestAddPinnedPortForward(t *testing.T) {
	t.Parallel()
	s := cluster(t, 2)
	choose := AddPinnedPortForward{Add: forwardCmd(1, 25, 1), Pin: homeProxy}
	data, err := Envelope{Commands: []Command{choose}}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	if level, _, err := EntryLevel(data); level != ChosenPinLevel || err != nil {
		t.Errorf("level %d (%v), want %d", level, err, ChosenPinLevel)
	}
	ok(t, s, choose)
	unchanged(t, s, choose)
	ok(t, s, restrictCmd(25, deskList))
	ok(t, s, forwardCmd(1, 80, 1))
	want := s.PortForwards()
	if want[0].Pin != homeProxy || !want[0].PinChosen {
		t.Fatalf("the new port is %+v", want[0])
	}

	choose.Pin, want[0].Pin = atticProxy, atticProxy
	ok(t, s, choose)
	equal(t, "ports after a move, with their order and allow-lists", restoredFrom(t, s).PortForwards(), want)

	unchanged(t, s, pinCmd(s, homeProxy))
	unchanged(t, s, forwardCmd(1, 25, 1))
	want[0].Pin.Connected = true
	ok(t, s, pinCmd(s, want[0].Pin))
	equal(t, "ports after the listener has updated the chosen target", s.PortForwards(), want)

	otherName := choose
	otherName.Add.Network, otherName.Add.Target = "forge", "mail"
	refused(t, s, ErrInvalid, otherName)
	refused(t, s, ErrInvalid, AddPinnedPortForward{Add: choose.Add, Pin: NameOwner{Node: "home"}})
	refused(t, s, ErrNodeNotFound, AddPinnedPortForward{Add: forwardCmd(9, 25, 1), Pin: homeProxy})

	backup := restoredFrom(t, s)
	choose.Add.Network, choose.Pin = "forge", homeProxy
	want[0].Network, want[0].Pin = "forge", homeProxy
	want[0], want[1] = want[1], want[0] // In another network the port counts as new.
	ok(t, s, choose)
	merged, err := backup.ForRestore(s, 1)
	if err != nil {
		t.Fatal(err)
	}
	equal(t, "ports after a move to another network and a restore", restoredFrom(t, merged).PortForwards(), want)
}

// A chosen pin equals the listener's pin to that target in all but PinChosen, by which the listener learns of the choice.
func TestChoosingThePinnedTargetIsStored(t *testing.T) {
	t.Parallel()
	s := cluster(t, 1)
	ok(t, s, forwardCmd(1, 25, 1))
	ok(t, s, pinCmd(s, homeProxy))
	before := s.PortForwards()[0]
	ok(t, s, AddPinnedPortForward{Add: forwardCmd(1, 25, 1), Pin: homeProxy})
	if after := s.PortForwards()[0]; before.PinChosen || !after.PinChosen {
		t.Errorf("the port was %+v, and is %+v", before, after)
	}
}
