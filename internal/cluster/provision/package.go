package provision

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/base/input"
)

// Files of an installation, relative to its root. packaging/stage.sh writes the first two.
const (
	manifestFile = "usr/share/stellar/files"   // lists all files, one per line
	releaseFile  = "usr/share/stellar/release" // "VERSION GOARCH"
	programFile  = "usr/bin/stellar"
	configFile   = "etc/stellar/config.toml"
)

// format is a kind of package.
type format struct {
	suffix string
	magic  string
	needs  []string // the programs required to install the package
	// identify is a script that prints "NAME ARCH" for the package $file. install is a script that installs the
	// package.
	identify, install string
}

var (
	debFormat = format{
		suffix: ".deb", magic: "!<arch>\ndebian-binary", needs: []string{"apt-get"},
		identify: `dpkg-deb --show --showformat '${Package} ${Architecture}' "$file"`,
		install:  aptInstall + ` "$file"`,
	}
	rpmFormat = format{
		suffix: ".rpm", magic: "\xed\xab\xee\xdb", needs: []string{"rpm"},
		identify: `rpm -qp --queryformat '%{NAME} %{ARCH}' "$file"`,
		// Since version 6, rpm refuses unsigned packages by default. The file is trusted because the operator chose it.
		install: `rpm -U --replacepkgs --nosignature "$file"`,
	}
	tarFormat = format{
		suffix: ".tar.gz", magic: "\x1f\x8b", needs: []string{"tar", "gzip"},
		identify: `mkdir "$tmp/root"; tar -xzof "$file" -C "$tmp/root" --strip-components 1
			[ ! -e "$tmp/root/` + releaseFile + `" ] || sed 's/^[^ ]*/stellar/' "$tmp/root/` + releaseFile + `"`,
		install: `sh "$tmp/root/usr/lib/stellar/setup" install`, // $tmp may be mounted noexec
	}
)

// Package is a file that installs Stellar.
type Package struct {
	Name   string // for messages
	format format
	data   []byte
}

// maxPackage is the maximum package size in bytes. Real packages are several times smaller.
const maxPackage = 256 << 20

// ReadPackage reads a .deb, .rpm or .tar.gz file built by `make dist`. It detects the format from the file's content.
func ReadPackage(path string) (*Package, error) {
	data, err := input.Bytes(path, maxPackage)
	if err != nil {
		return nil, api.Errorf(api.CodeInvalid, "package: %w", err)
	}
	for _, f := range []format{debFormat, rpmFormat, tarFormat} {
		if bytes.HasPrefix(data, []byte(f.magic)) {
			return &Package{Name: filepath.Base(path), format: f, data: data}, nil
		}
	}
	return nil, api.Errorf(api.CodeInvalid, "%s is not a .deb, .rpm or .tar.gz package of Stellar", path).WithHint("`make dist` builds them")
}

// Installation describes the copy of Stellar that a package or `make install` put on this machine.
type Installation struct {
	Root    string
	Release string // the package version
	Arch    string
}

// FindInstallation returns the installation to which the program belongs, or the zero value.
func FindInstallation(program string) Installation {
	root, ok := strings.CutSuffix(program, "/"+programFile)
	if !ok {
		return Installation{}
	}
	text, _ := os.ReadFile(root + "/" + releaseFile) // empty after an error
	words := strings.Fields(string(text))
	if len(words) != 2 {
		return Installation{}
	}
	return Installation{Root: root + "/", Release: words[0], Arch: words[1]}
}

// Pack builds an archive from the installed files, in the format of `make dist`. The archive contains the default
// configuration instead of this machine's configuration.
func (in Installation) Pack() (*Package, error) {
	manifest, err := os.ReadFile(in.Root + manifestFile)
	if err != nil {
		return nil, fmt.Errorf("pack the local installation: %w", err)
	}
	var buf bytes.Buffer
	zipped, _ := gzip.NewWriterLevel(&buf, gzip.BestSpeed) // the level is valid
	archive := tar.NewWriter(zipped)
	for name := range strings.FieldsSeq(string(manifest)) {
		if err := in.add(archive, name); err != nil {
			return nil, api.Errorf(api.CodeConflict, "pack the local installation: %w", err).WithHint("reinstall Stellar here, or pass --package FILE")
		}
	}
	if err := errors.Join(archive.Close(), zipped.Close()); err != nil {
		return nil, err
	}
	return &Package{Name: "Stellar " + in.Release, format: tarFormat, data: buf.Bytes()}, nil
}

func (in Installation) add(archive *tar.Writer, name string) error {
	data, mode := []byte(config.DefaultFile()), fs.FileMode(0o644)
	if name != configFile {
		info, err := os.Stat(in.Root + name)
		// Files in these two directories may be missing from a working installation. Minimal images omit the
		// documentation in /usr/share, and an operator may delete files in /etc.
		optional := strings.HasPrefix(name, "usr/share/") || strings.HasPrefix(name, "etc/")
		if errors.Is(err, fs.ErrNotExist) && optional {
			return nil
		}
		if err != nil {
			return err
		}
		if data, err = os.ReadFile(in.Root + name); err != nil {
			return err
		}
		mode = info.Mode().Perm()
	}
	if err := archive.WriteHeader(&tar.Header{Name: "stellar/" + name, Mode: int64(mode), Size: int64(len(data))}); err != nil {
		return err
	}
	_, err := archive.Write(data)
	return err
}
