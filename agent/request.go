package agent

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/failpoint"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/enginestate/dockerstate"
)

// The sources of requests; a wish can also come from a label or an annotation.
const (
	SourceCNI    = "cni"
	SourceManual = "manual"
)

// Request asks for a network by other means than labels: a CNI client made it, or an operator.
// It is stored on disk, so that an agent that restarts knows why an endpoint exists.
type Request struct {
	Source string `json:"source"`
	// Key and Created name a container of containerd; zero: there is none, and the
	// attachment is the client's own, named by Network, ContainerID and Ifname.
	Key     events.Key `json:"key"`
	Created int64      `json:"created,omitempty"` // as in ipam.Owner
	// DockerDir is the directory of a Docker container. The request lasts as long as that does, whatever
	// Created says: Docker creates containerd's record anew for each start.
	DockerDir string `json:"dockerDir,omitempty"`

	Network     string `json:"network,omitempty"` // name of the CNI network
	ContainerID string `json:"containerID,omitempty"`
	NetNS       string `json:"netns,omitempty"`

	Ifname   string     `json:"ifname,omitempty"` // "": left to the labels
	Address  netip.Addr `json:"address,omitzero"` // zero: any
	MAC      string     `json:"mac,omitempty"`
	Hostname string     `json:"hostname,omitempty"`
	MTU      int        `json:"mtu,omitempty"`
	Publish  string     `json:"publish,omitempty"` // as publish.Parse reads it
	Aliases  string     `json:"aliases,omitempty"` // as the label stellar.io/aliases has them
	// Name is the client's name for the container. It counts without a Hostname.
	Name string `json:"name,omitempty"`
	// Realm is the network of Stellar that is asked for; "": what the labels say, or the first.
	Realm string `json:"realm,omitempty"`
	// IPAMOnly: an address without an interface of ours.
	IPAMOnly bool `json:"ipamOnly,omitempty"`
	// Down: a CNI client took the network down, and the container keeps its address until that
	// client asks again; or an operator did, and labels do not bring it back.
	Down bool `json:"down,omitempty"`
	// Boot is the id of the boot in which NetNS was given; what it names is another
	// namespace, or none, after the next.
	Boot string `json:"boot,omitempty"`
	// Seq numbers the requests of one container. The agent sets it.
	Seq int `json:"seq,omitempty"`

	// pending: `endpoint attach --network` waits for the outcome, and withdraws the request if that
	// is a failure. Until then it is in memory only, so that a crash withdraws it too.
	pending bool
}

// subject returns whom the request is for. An attachment has at most one.
func (r *Request) subject() subject {
	if r.Key != (events.Key{}) {
		return subject{Key: r.Key}
	}
	return subject{Key: events.Key{Namespace: r.Network, ID: r.ContainerID}, Ifname: r.Ifname}
}

// isFor reports whether the request is for the container with its Key that was created then.
func (r *Request) isFor(created int64) bool { return r.Created == created || r.DockerDir != "" }

// setContainer ties the request to c.
func (r *Request) setContainer(c *events.Container) {
	if r.Created = c.Created.UnixNano(); c.Docker != nil {
		r.DockerDir = c.Docker.Dir
	}
}

// outlivesRecord reports whether the request's container still exists in Docker.
func (r *Request) outlivesRecord() bool {
	return r.DockerDir != "" && !dockerstate.Removed(r.DockerDir)
}

// restarts reports whether r differs from a container's stored CNI request only by a stop or a start.
func (r Request) restarts(stored Request) bool {
	stored.NetNS, stored.Boot, stored.Down = r.NetNS, r.Boot, r.Down
	return r == stored && r.Source == SourceCNI && !r.subject().isAttachment()
}

// off reports whether the request keeps the container out of its network, or out of all.
func (r *Request) off() bool { return r != nil && r.Down && r.Source == SourceManual }

// requests stores requests in memory and, where there is a directory, on disk.
type requests struct {
	dir  string // "": memory alone
	boot string // the present boot's id; "": not known
	// outdated is filled when a container was stopped or started although the disk refused the write.
	outdated chan struct{}

	mu  sync.Mutex // guards all
	all map[subject]requestList
}

func newRequests(dir, boot string) *requests {
	return &requests{dir: dir, boot: boot, outdated: make(chan struct{}, 1), all: map[subject]requestList{}}
}

const requestSuffix = ".json"

// load reads the requests that an earlier agent has stored. A malformed file is an error:
// ignoring it would take a running container's network away.
func (s *requests) load() error {
	if s.dir == "" {
		return nil
	}
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return err
	}
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), requestSuffix) {
			continue // a crash left it in the middle of a write
		}
		var r Request
		if err := atomicfile.ReadJSON(filepath.Join(s.dir, e.Name()), &r); err != nil {
			return err
		}
		if r.DockerDir != "" && !r.outlivesRecord() { // `docker rm` of a stopped container causes no event
			_ = s.unlink(r) // the next agent tries again
			continue
		}
		if r.Boot != "" && s.boot != "" && r.Boot != s.boot {
			r.NetNS, r.Boot = "", "" // the namespace went with the earlier boot
		}
		s.set(r)
	}
	return nil
}

// set adds r, or replaces the request that has its file. The caller holds the lock.
func (s *requests) set(r Request) (changed bool) {
	list := s.all[r.subject()]
	i, found := slices.BinarySearchFunc(list, r, func(x, y Request) int { return cmp.Compare(x.Seq, y.Seq) })
	if !found {
		s.all[r.subject()] = slices.Insert(list, i, r)
		return true
	}
	changed, list[i] = list[i] != r, r
	return changed
}

// get returns the first request of a subject.
func (s *requests) get(of subject) (Request, bool) {
	if list := s.of(of); len(list) > 0 {
		return list[0], true
	}
	return Request{}, false
}

// of returns a copy of a subject's requests.
func (s *requests) of(of subject) requestList {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.all[of])
}

// list returns those that match.
func (s *requests) list(match func(*Request) bool) []Request {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []Request
	for _, list := range s.all {
		for i := range list {
			if match(&list[i]) {
				out = append(out, list[i])
			}
		}
	}
	return out
}

// put stores r in memory at once and on disk concurrently; written receives the outcome. Only
// one caller at a time may use a subject.
func (s *requests) put(r Request) (written <-chan error) {
	if r.NetNS != "" {
		r.Boot = s.boot
	}
	s.mu.Lock()
	again := slices.ContainsFunc(s.all[r.subject()], r.restarts)
	changed := s.set(r)
	s.mu.Unlock()
	done := make(chan error, 1)
	// The end of an attachment needs no file: its client repeats a DEL that was not answered.
	if s.dir == "" || !changed || r.pending || r.Down && r.subject().isAttachment() {
		done <- nil
		return done
	}
	go func() {
		err := s.write(r)
		if again && atomicfile.Unwritable(err) {
			err = nil
			chans.Notify(s.outdated)
		}
		done <- err
	}()
	failpoint.Hit(failpoint.RequestEntered)
	return done
}

// adopt returns the request for an attachment that an earlier agent has left. Where a crash
// has lost it, it names no namespace.
func (s *requests) adopt(of subject) Request {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.all[of]) == 0 {
		s.set(Request{Source: SourceCNI, Network: of.Namespace, ContainerID: of.ID, Ifname: of.Ifname})
	}
	return s.all[of][0]
}

func (s *requests) write(r Request) error {
	if err := failpoint.Err(failpoint.RequestWrite); err != nil {
		return err
	}
	err := atomicfile.WriteJSON(s.path(r), r)
	failpoint.Hit(failpoint.RequestWritten)
	return err
}

// drop deletes the requests of a subject that containerd no longer has, as dropOne does.
func (s *requests) drop(of subject) error {
	for _, r := range s.of(of) {
		if r.outlivesRecord() {
			continue
		}
		if err := s.dropOne(r); err != nil {
			return err
		}
	}
	return nil
}

// dropOne deletes a request, durably, unless another has replaced it. It is idempotent. After an
// error the request is still there, for the next attempt.
func (s *requests) dropOne(r Request) error {
	of := r.subject()
	same := func(o Request) bool { return o.Created == r.Created && o.Seq == r.Seq }
	if slices.ContainsFunc(s.of(of), same) && s.dir != "" {
		if err := s.unlink(r); err != nil {
			return err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.all[of] = slices.DeleteFunc(s.all[of], same); len(s.all[of]) == 0 {
		delete(s.all, of)
	}
	return nil
}

func (s *requests) unlink(r Request) error {
	if err := failpoint.Err(failpoint.RequestDrop); err != nil {
		return err
	}
	err := os.Remove(s.path(r))
	failpoint.Hit(failpoint.RequestDropped)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = atomicfile.SyncDir(s.dir)
	}
	return err
}

func (s *requests) path(r Request) string {
	of := r.subject()
	name := "container " + of.String()
	if of.isAttachment() {
		name = of.owner("").String()
	}
	if r.Seq > 0 {
		name += " " + strconv.Itoa(r.Seq)
	}
	sum := sha256.Sum256([]byte(name))
	return filepath.Join(s.dir, hex.EncodeToString(sum[:16])+requestSuffix)
}

// wish parses what the request asks for. A *labels.RejectError says what no container can get.
func (r *Request) wish() (*labels.Wish, error) {
	w := &labels.Wish{Network: r.network(), IP: r.Address, MTU: r.MTU, Source: r.Source}
	for key, value := range map[string]string{labels.Ifname: r.Ifname, labels.MAC: r.MAC, labels.Hostname: r.Hostname, labels.Aliases: r.Aliases} {
		if value == "" {
			continue
		}
		if refused := w.Set(key, value); refused != nil {
			return nil, refused
		}
	}
	if w.Hostname == "" && labels.ValidName(r.Name) {
		w.Hostname = r.Name
	}
	if r.Publish != "" {
		ports, err := publish.Parse(r.Publish)
		if err != nil {
			return nil, labels.Reject("publish", "%v", err)
		}
		w.Publish = ports
	}
	switch {
	case r.MTU != 0 && (r.MTU < labels.MinMTU || r.MTU > labels.MaxMTU):
		return nil, labels.Reject("mtu", "mtu %d is not between %d and %d", r.MTU, labels.MinMTU, labels.MaxMTU)
	case r.Address.IsValid() && !r.Address.Is4():
		return nil, labels.Reject("address", "%s is not an IPv4 address", r.Address)
	}
	return w, nil
}
