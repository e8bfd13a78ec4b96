package agent

import (
	"errors"
	"strings"
	"testing"
	"time"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/base/publish"
)

// wantPorts checks what the kernel publishes for a container, and that users see the same.
func (b *bed) wantPorts(x *fakeContainer, want string) {
	b.Helper()
	got := ""
	b.k.ports.mu.Lock()
	for o, p := range b.k.ports.published {
		if keyOf(o) == x.Key {
			got += publish.Text(p.ports)
		}
	}
	b.k.ports.mu.Unlock()
	if shown := publish.Text(b.find(x).Ports); got != want || shown != want {
		b.Errorf("%s publishes %q and shows %q, want %q", x.Key, got, shown, want)
	}
}

func TestPorts(t *testing.T) {
	web := with(labels.Publish, "8080:80")
	t.Run("with the task", func(t *testing.T) {
		withAgent(t, func(b *bed) {
			x := b.c.create(key("a"), web)
			b.wait(time.Second)
			b.want(x, StateBound)
			b.wantPorts(x, "")
			b.c.task(x)
			b.wait(time.Second)
			b.want(x, StateAttached)
			b.wantPorts(x, "8080:80/tcp")
			b.wantTold(x, "bound publish attached")
			b.c.exit(x)
			b.wait(time.Second)
			b.wantPorts(x, "")
			b.c.task(x)
			b.wait(time.Second)
			b.wantPorts(x, "8080:80/tcp")
			b.c.remove(x)
			b.c.exit(x)
			b.wait(20 * time.Second)
			b.wantPorts(x, "")
			b.wantLeases(0)
		})
	})
	t.Run("the label changes", func(t *testing.T) {
		withAgent(t, func(b *bed) {
			x := b.running("a", web)
			for _, tt := range [][2]string{{"8080:81", "8080:81/tcp"}, {"", ""}, {"9000-9001:80-81", "9000-9001:80-81/tcp"}} {
				l := with()
				if tt[0] != "" {
					l[labels.Publish] = tt[0]
				}
				b.c.update(x, l)
				b.wait(time.Second)
				b.want(x, StateAttached)
				b.wantPorts(x, tt[1])
			}
			b.c.update(x, with(labels.Publish, "80:"))
			b.wait(time.Second)
			b.wantPorts(x, "9000-9001:80-81/tcp")
			if e := b.want(x, StateAttached); !strings.Contains(e.Reason, "type 80:80") {
				t.Errorf("shown as %+v", e)
			}
			b.c.update(x, nil)
			b.wait(time.Second)
			b.wantPorts(x, "")
			b.wantLinks(0)
		})
	})
	t.Run("the agent restarts", func(t *testing.T) {
		withAgent(t, func(b *bed) {
			x := b.running("a", web)
			changes := b.k.ports.changes
			b.restart()
			b.wantPorts(x, "8080:80/tcp")
			if b.k.ports.changes != changes {
				t.Error("a restart has changed what is published")
			}
			b.wantTold(x, "adopted")
			b.halt()
			b.c.update(x, with())
			b.start()
			b.list()
			b.wait(time.Second)
			b.wantPorts(x, "")
		})
	})
}

// TestPortsByHand repeats `endpoint attach` for a running container.
func TestPortsByHand(t *testing.T) {
	const local = "127.0.0.1:8080:80"
	for _, tt := range []struct {
		name, label string
		requests    []Request
		want        string
		refusal     string // of the last request
	}{
		{name: "no option", requests: []Request{{Publish: local}, {}}, want: local + "/tcp"},
		{name: "another option", requests: []Request{{Publish: local}, {Hostname: "shop"}}, want: local + "/tcp"},
		{name: "narrows a request", requests: []Request{{Publish: "8080:80"}, {Publish: local}}, want: local + "/tcp"},
		{name: "narrows a label", label: "8080:80,8081:81", requests: []Request{{Publish: local}, {}}, want: "8081:81/tcp," + local + "/tcp"},
		{name: "narrows a picked port", label: "80", requests: []Request{{Publish: local}}, want: local + "/tcp"},
		{name: "adds to a label", label: "8081:80", requests: []Request{{Publish: local}}, want: "8081:80/tcp," + local + "/tcp"},
		{name: "two requests", requests: []Request{{Publish: "8080:80"}, {Realm: "default", Publish: local}}, want: "8080:80/tcp", refusal: "use the same host port"},
		{name: "a taken port", requests: []Request{{Publish: "8080:80"}, {Publish: local + ",9000:90"}}, want: "8080:80/tcp", refusal: "nginx"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withAgent(t, func(b *bed) {
				b.k.ports.programs = map[uint16]string{9000: "nginx (pid 12)"}
				own := with()
				if tt.label != "" {
					own[labels.Publish] = tt.label
				}
				x := b.running("a", own)
				var err error
				for _, r := range tt.requests {
					r.Key = x.Key
					_, err = b.a.Attach(b.within(time.Second), r)
				}
				if (err == nil) != (tt.refusal == "") || err != nil && !strings.Contains(err.Error(), tt.refusal) {
					b.Errorf("the last attach returns %v, want %q", err, tt.refusal)
				}
				b.wait(time.Second)
				b.wantPorts(x, tt.want)
				b.c.exit(x)
				b.wait(time.Second)
				b.c.task(x)
				b.wait(time.Second)
				b.wantPorts(x, tt.want)
			})
		})
	}
}

func TestPortsTaken(t *testing.T) {
	web := with(labels.Publish, "8080:80", "nerdctl/name", "web")
	t.Run("each in its turn", func(t *testing.T) {
		withAgent(t, func(b *bed) {
			x := b.running("a", web)
			y := b.running("b", with(labels.Publish, "8080:80,81:81"))
			if e := b.want(y, StateRejected); e.Reason != "host port 8080/tcp is taken: container default/web publishes it" {
				t.Errorf("shown as %+v", e)
			}
			b.wantPorts(y, "")
			b.wantLinks(1)
			b.c.exit(x)
			b.wait(time.Second)
			b.want(y, StateAttached)
			b.wantPorts(y, "81:81/tcp,8080:80/tcp")
			b.c.task(x)
			b.wait(time.Second)
			if e := b.want(x, StateRejected); !strings.HasSuffix(e.Reason, "container default/b publishes it") {
				t.Errorf("shown as %+v", e)
			}
			b.c.update(y, with(labels.Publish, "81:81"))
			b.wait(time.Second)
			b.want(x, StateAttached)
			b.wantPorts(x, "8080:80/tcp")
		})
	})
	t.Run("one that runs keeps its endpoint", func(t *testing.T) {
		withAgent(t, func(b *bed) {
			x := b.running("a", web)
			y := b.running("b", with(labels.Publish, "81:81", labels.Strict, "true"))
			b.c.update(y, with(labels.Publish, "8080:80", labels.Strict, "true"))
			b.wait(time.Second)
			if e := b.want(y, StateAttached); !strings.Contains(e.Reason, "default/web publishes it") {
				t.Errorf("shown as %+v", e)
			}
			b.wantPorts(y, "81:81/tcp")
			b.c.exit(x)
			b.wait(time.Second)
			b.wantPorts(y, "8080:80/tcp")
			if e := b.want(y, StateAttached); e.Reason != "" {
				t.Errorf("shown as %+v", e)
			}
		})
	})
	t.Run("by a program", func(t *testing.T) {
		withAgent(t, func(b *bed) {
			b.k.ports.programs = map[uint16]string{8080: "nginx (pid 12)"}
			x := b.running("a", web)
			if e := b.want(x, StateRejected); e.Reason != "host port 8080/tcp is taken: nginx (pid 12) listens there" {
				t.Errorf("shown as %+v", e)
			}
			b.k.ports.programs = nil
			b.list()
			b.wait(time.Second)
			b.want(x, StateAttached)
		})
	})
	t.Run("a failure is repeated", func(t *testing.T) {
		withAgent(t, func(b *bed) {
			fails := 3
			b.k.fail = func(op string) error {
				if op == "publish" && fails > 0 {
					fails--
					return errors.New("broken")
				}
				return nil
			}
			x := b.running("a", web)
			b.wait(5 * time.Second)
			b.want(x, StateAttached)
			b.wantPorts(x, "8080:80/tcp")
		})
	})
}

// TestPortsOfCNI: a CNI client's ports are published before its call returns.
func TestPortsOfCNI(t *testing.T) {
	withAgent(t, func(b *bed) {
		x := b.c.create(key("web-1"), nil)
		b.wait(time.Second)
		r := cniRequest(x, b.creating(x))
		r.Publish = "8080:80"
		b.add(r)
		b.want(x, StateAttached)
		b.wantPorts(x, "8080:80/tcp")
	})
}
