package monitor

import (
	"net"
	"testing"
	"time"
)

func TestRefresh(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	dead := Peer{Addr: l.Addr().(*net.TCPAddr).AddrPort(), State: Dead, Unanswered: 9}
	s := Snapshot{"home": dead, "relay": dead, "other": dead}
	for id, p := range s {
		p.Name = string(id)
		if id == "home" {
			p.Relay, p.RelayDown = "relay", true
		}
		s[id] = p
	}
	got := s.Refresh(t.Context(), func(p Peer) bool { return p.Name == "home" })
	if got["home"].State != Alive || got["home"].RelayDown || got["relay"].State != Alive || got["other"].State != Dead || s["home"].State != Dead {
		t.Errorf("from %+v to %+v", s, got)
	}
	if p := (Peer{State: Alive, RTT: time.Millisecond}).after(unanswered); p.State != Dead {
		t.Errorf("a peer that has stopped answering is %s", p.State)
	}
	if p := (Peer{State: Unknown}).after(unanswered); p.State != Unknown || p.Unanswered == 0 {
		t.Errorf("a peer that has never answered: %+v", p)
	}
}
