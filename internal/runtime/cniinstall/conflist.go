package cniinstall

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"stellar.io/stellar/internal/base/input"
)

// sumKey holds the checksum of a configuration; runtimes skip keys that they do
// not know.
const sumKey = "io.stellar.sha256"

type list struct {
	// Version is for runtimes that know no Versions; the others take the highest
	// that they know, and with 1.1.0 use STATUS and GC.
	Version  string   `json:"cniVersion"`
	Versions []string `json:"cniVersions"`
	Name     string   `json:"name"`
	Plugins  []plugin `json:"plugins"`
	Sum      string   `json:"io.stellar.sha256"`
}

type plugin struct {
	Type    string `json:"type"`
	Address string `json:"address,omitempty"`
	Network string `json:"network,omitempty"`
	// Capabilities: a runtime passes on only what is declared.
	Capabilities map[string]bool `json:"capabilities"`
}

// conflist is the text of a network's configuration.
func conflist(c Config) ([]byte, error) {
	l := list{
		Version: "1.0.0", Versions: []string{"1.0.0", "1.1.0"}, Name: c.Name,
		Plugins: []plugin{{Type: "stellar-cni", Address: c.Address, Network: c.Network, Capabilities: map[string]bool{"aliases": true, "ips": true, "mac": true, "portMappings": true}}},
	}
	text, err := json.MarshalIndent(l, "", "  ")
	if err != nil {
		return nil, err
	}
	l.Sum = sum(text)
	text, err = json.MarshalIndent(l, "", "  ")
	return append(text, '\n'), err
}

func sum(text []byte) string {
	s := sha256.Sum256([]byte(strings.TrimSpace(string(text))))
	return hex.EncodeToString(s[:16])
}

// intact reports whether a configuration is as some version of conflist wrote it.
func intact(text []byte) bool {
	var l struct {
		Sum string `json:"io.stellar.sha256"`
	}
	if json.Unmarshal(text, &l) != nil || l.Sum == "" {
		return false
	}
	empty := strings.Replace(string(text), `"`+sumKey+`": "`+l.Sum+`"`, `"`+sumKey+`": ""`, 1)
	return sum([]byte(empty)) == l.Sum
}

// uses reports which of our plugins a configuration has, and its name.
func uses(text []byte) (name string, ours bool) {
	type one struct {
		Type string
		IPAM struct{ Type string }
	}
	var l struct {
		one
		Name    string
		Plugins []one
	}
	if json.Unmarshal(text, &l) != nil {
		return "", false
	}
	for _, p := range append(l.Plugins, l.one) {
		ours = ours || slices.Contains(Plugins, p.Type) || slices.Contains(Plugins, p.IPAM.Type)
	}
	return l.Name, ours
}

// network is one of ours in the directory of configurations.
type network struct {
	path, name string
	address    string // of the agent
	network    string // of Stellar
	intact     bool   // as we wrote it
}

// networks lists those that use our plugins.
func networks(dir string) (out []network, err error) {
	err = eachConf(dir, func(path string, text []byte) {
		if name, ours := uses(text); ours {
			var l list
			_ = json.Unmarshal(text, &l) // the address of one that is intact is there
			n := network{path: path, name: name, intact: intact(text)}
			if len(l.Plugins) > 0 {
				n.address, n.network = l.Plugins[0].Address, l.Plugins[0].Network
			}
			out = append(out, n)
		}
	})
	return out, err
}

// maxConf is the size in bytes of the largest CNI configuration.
const maxConf = 1 << 20

// eachConf reads the files that runtimes take for configurations.
func eachConf(dir string, read func(path string, text []byte)) error {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		if e.IsDir() || !slices.Contains([]string{".conf", ".conflist", ".json"}, filepath.Ext(path)) {
			continue
		}
		text, err := input.Bytes(path, maxConf)
		if err != nil {
			return err
		}
		read(path, text)
	}
	return nil
}

// confState looks at the network's configuration. A network of the same name in
// another file is in its way: runtimes find networks by name.
func confState(c Config) (File, error) {
	f := File{Path: c.Path(), State: Missing}
	rival := ""
	err := eachConf(c.ConfDir, func(path string, text []byte) {
		if path == f.Path {
			f.State, f.Reason = judge(c, text)
		} else if name, _ := uses(text); name == c.Name {
			rival = fmt.Sprintf("%s defines a network with the same name", path)
		}
	})
	if err != nil {
		return f, err
	}
	switch {
	case rival == "":
	case f.State == Missing:
		f.State, f.Reason = Foreign, rival
	case f.State == OK:
		f.Reason = rival
	}
	return f, nil
}

func judge(c Config, text []byte) (State, string) {
	want, err := conflist(c)
	switch _, ours := uses(text); {
	case err == nil && string(want) == string(text):
		return OK, ""
	case intact(text):
		return Outdated, "written with other options or by another version"
	case ours:
		return Edited, "edited by hand: remove the file, or choose another --name"
	case len(bytes.TrimSpace(text)) == 0:
		return Outdated, "the file is empty"
	}
	// CNI clients read UTF-8 without a byte-order mark, and nothing else.
	if plain, err := input.Text(text); err == nil && !bytes.Equal(plain, text) {
		state, reason := judge(c, plain)
		if state == OK || state == Outdated {
			return Outdated, "the file has a byte-order mark, which CNI clients cannot read"
		}
		return state, reason
	}
	return Foreign, "not a Stellar network"
}
