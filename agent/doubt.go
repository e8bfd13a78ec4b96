package agent

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/atomicfile"
)

// doubt says whether containerd may have lost all its records, so that a missing one proves
// nothing yet: after it has lost its data directory, and after each connect until it has sent
// a listing. The zero doubt is none.
type doubt struct {
	server string    // id of the containerd that sent the newest listing, or the stored one
	kept   string    // the stored one, for the next agent
	loaded bool      // kept has been read from disk
	other  time.Time // when server last changed
	empty  bool      // the newest listing has no container
	// unheard: the agent has connected since the newest listing, perhaps to another containerd.
	unheard bool
}

// remember takes the server that an earlier agent has stored, "" for none. A listing may have
// come before.
func (d *doubt) remember(id string, now time.Time) {
	d.kept, d.loaded = id, true
	switch {
	case id == "":
	case d.server == "":
		d.server = id
	case d.server != id:
		d.other = now
	}
}

// listed takes a listing.
func (d *doubt) listed(l events.Listing, now time.Time) {
	if d.server != "" && l.ServerID != d.server {
		d.other = now
	}
	d.server, d.empty, d.unheard = l.ServerID, len(l.Containers) == 0, false
}

// keep returns the server to store for the next agent, once it is beyond doubt: an agent that
// starts earlier has the same doubt.
func (d *doubt) keep(now time.Time) (id string, due bool) {
	if !d.loaded || d.server == d.kept || !d.other.IsZero() && now.Sub(d.other) < doubtPause {
		return "", false
	}
	d.kept = d.server
	return d.server, true
}

// pause is how long a record must be absent before that proves something.
func (d *doubt) pause(now time.Time) time.Duration {
	if d.empty || d.unheard || !d.other.IsZero() && now.Sub(d.other) < doubtPause {
		return doubtPause
	}
	return absentPause
}

// serverFile is the name of the file that holds the id of the last containerd.
const serverFile = "containerd"

// loadServer returns the id of an earlier agent's containerd, "" for none.
func (s *requests) loadServer() (string, error) {
	if s.dir == "" {
		return "", nil
	}
	data, err := os.ReadFile(filepath.Join(s.dir, serverFile))
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return string(data), err
}

// keepServer stores the id of the present containerd for the next agent. It does not block. If
// it fails, that agent only has less doubt.
func (s *requests) keepServer(id string, failed func(error)) {
	if s.dir == "" {
		return
	}
	go func() {
		if err := atomicfile.Write(filepath.Join(s.dir, serverFile), []byte(id), 0o600); err != nil {
			failed(err)
		}
	}()
}
