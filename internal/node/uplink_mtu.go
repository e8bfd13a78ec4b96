package node

import (
	"log/slog"
	"path/filepath"
	"sync"

	"stellar.io/stellar/internal/base/atomicfile"
)

// uplinkFile is inside the data directory.
const uplinkFile = "uplink.json"

// ethernetMTU is what netsetup assumes without a saved MTU.
const ethernetMTU = 1500

// savedUplink is the content of uplinkFile.
type savedUplink struct {
	MTU int `json:"mtu"`
}

// SameAs implements atomicfile.State.
func (u savedUplink) SameAs(saved savedUplink) bool {
	return u == saved || !u.NeedsFile() && !saved.NeedsFile()
}

// NeedsFile implements atomicfile.State.
func (u savedUplink) NeedsFile() bool { return u.MTU != 0 && u.MTU != ethernetMTU }

// rememberMTU returns the saved MTU of the host's uplink, or 0, and a function that saves that MTU. Containers that start
// at boot, before DHCP has configured the uplink, get the saved MTU.
func rememberMTU(dataDir string, log *slog.Logger) (last int, save func(mtu int)) {
	file := atomicfile.StateFile[savedUplink]{Path: filepath.Join(dataDir, uplinkFile)}
	if err := file.Load(); err != nil {
		log.Warn("cannot read the uplink's saved MTU", "err", err)
	}
	var mu sync.Mutex // guards file and failing
	failing := false
	return file.Content.MTU, func(mtu int) {
		mu.Lock()
		defer mu.Unlock()
		err := file.Save(savedUplink{MTU: mtu})
		if err != nil && !failing {
			log.Warn("cannot save the uplink's MTU, will retry", "err", err)
		}
		failing = err != nil
	}
}
