package membership

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/testx/lone"
)

// asks leaves in dir what a node has that once asked for a certificate.
func asks(t *testing.T, dir string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Join(dir, "tls"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "tls", "node.key.next"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestIdentityIsMadeOnce(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	first, err := LoadIdentity(dir, "a")
	if err != nil {
		t.Fatal(err)
	}
	asks(t, dir)
	if !first.ID.Valid() || first.Name != "a" {
		t.Errorf("identity %+v", first)
	}
	for _, name := range []string{"a", ""} {
		if name == "" { // Before its admission, a node without a configured name follows its host.
			admit(t, dir)
		}
		if again, err := LoadIdentity(dir, name); err != nil || !reflect.DeepEqual(again, first) {
			t.Errorf("again: %+v, %v; want %+v", again, err, first)
		}
	}
	if other, err := LoadIdentity(t.TempDir(), "a"); err != nil || other.ID == first.ID {
		t.Errorf("another directory gives %+v, %v", other, err)
	}
	if info, err := os.Stat(filepath.Join(dir, identityFile)); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("mode %v, %v", info.Mode(), err)
	}
}

func TestIdentityRefusals(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name, content, asked string
		want                 error
		text                 string
	}{
		{"renamed", `{"id":"0123456789abcdef0123456789abcdef","name":"a"}`, "b", ErrNameChanged, `node-name is "b"`},
		{"cloned", `{"id":"0123456789abcdef0123456789abcdef","name":"a","machine":"00000000000000000000000000000000"}`, "a", ErrForeignMachine, "on a cloned machine: stellar agent reset"},
		{"damaged", `{"id":"01234`, "a", nil, "is damaged"},
		{"bad id", `{"id":"xyz","name":"a"}`, "a", nil, "is damaged"},
	}
	machine, err := machineHash()
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			if tt.want == ErrForeignMachine && machine == "" {
				return // a machine without an id binds nothing
			}
			dir := t.TempDir()
			path := filepath.Join(dir, identityFile)
			if err := os.WriteFile(path, []byte(tt.content), 0o600); err != nil {
				t.Fatal(err)
			}
			asks(t, dir)
			if err := os.WriteFile(filepath.Join(dir, "tls", "node.crt"), nil, 0o600); err != nil {
				t.Fatal(err)
			}
			_, err := LoadIdentity(dir, tt.asked)
			if err == nil || !strings.Contains(err.Error(), tt.text) || (tt.want != nil && !errors.Is(err, tt.want)) {
				t.Errorf("error %v, want %q", err, tt.text)
			}
			if after, err := os.ReadFile(path); err != nil || string(after) != tt.content {
				t.Errorf("the file was changed: %s, %v", after, err)
			}
		})
	}
}

// TestBindToMachine: where the machine's id alone has changed, the node goes on.
func TestBindToMachine(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if _, err := BindToMachine(dir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("without an identity: %v", err)
	}
	was := `{"id":"0123456789abcdef0123456789abcdef","name":"a","machine":"00000000000000000000000000000000","former":["11111111111111111111111111111111"]}`
	if err := os.WriteFile(filepath.Join(dir, identityFile), []byte(was), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := BindToMachine(dir); err != nil {
		t.Fatal(err)
	}
	id, err := LoadIdentity(dir, "")
	if err != nil || id.ID != "0123456789abcdef0123456789abcdef" || id.Name != "a" || len(id.Former) != 1 {
		t.Errorf("%+v, %v", id, err)
	}
}

// TestIdentityOfTemplate: nobody knows the identity of a directory that never had to do
// with a cluster. Machines that were copied with one, also with the template's machine-id
// and name, are nodes of their own, and each has the name that its host has now.
func TestIdentityOfTemplate(t *testing.T) {
	t.Parallel()
	seen := map[string]bool{}
	for _, made := range []string{"", "00000000000000000000000000000000"} {
		for _, name := range []string{"template", "clone"} {
			dir := t.TempDir()
			content := `{"id":"0123456789abcdef0123456789abcdef","name":"template","machine":"` + made + `"}`
			if err := os.WriteFile(filepath.Join(dir, identityFile), []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
			if err := os.Mkdir(filepath.Join(dir, "tls"), 0o700); err != nil { // an agent that waits makes it
				t.Fatal(err)
			}
			id, err := LoadIdentity(dir, name)
			if err != nil || id.Name != name || !id.ID.Valid() || seen[string(id.ID)] || id.ID == "0123456789abcdef0123456789abcdef" {
				t.Errorf("machine %q, name %q: identity %+v, %v", made, name, id, err)
			}
			seen[string(id.ID)] = true
		}
	}
}

// TestIdentityKeepsName: what the host is called by now does not matter to a member.
func TestIdentityKeepsName(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if _, err := LoadIdentity(dir, "localhost"); err != nil {
		t.Fatal(err)
	}
	admit(t, dir)
	if id, err := LoadIdentity(dir, ""); err != nil || id.Name != "localhost" {
		t.Errorf("identity %+v, %v", id, err)
	}
}

// admit leaves in dir what a node has that a cluster has admitted.
func admit(t *testing.T, dir string) {
	t.Helper()
	asks(t, dir)
	if err := os.WriteFile(filepath.Join(dir, TLSDir, "node.crt"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
}

// TestNameFollowsHostUntilAdmission starts a node under its host's former name, which a refused join has used.
func TestNameFollowsHostUntilAdmission(t *testing.T) {
	t.Parallel()
	host, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	for _, isAdmitted := range []bool{false, true} {
		c := lone.Config(t)
		c.NodeName = "former-" + RandomID()
		n, err := Load(options(c))
		if err != nil {
			t.Fatal(err)
		}
		n.opts.Config.NodeName = ""
		asks(t, c.DataDir)
		want := host
		if isAdmitted {
			admit(t, c.DataDir)
			want = c.NodeName
		}
		err = n.FollowHostName()
		if restarts := errors.Is(err, api.ErrRenaming) && len(n.Restart) == 1; restarts == isAdmitted {
			t.Errorf("admitted: %t; got %v", isAdmitted, err)
		}
		if id, err := LoadIdentity(c.DataDir, ""); err != nil || id.Name != want {
			t.Errorf("admitted: %t; the restart gives %+v, %v", isAdmitted, id, err)
		}
	}
}

// TestRenameAfterRefusedJoin: a join that was refused for the node's name does not tie it to that name.
func TestRenameAfterRefusedJoin(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	first, err := LoadIdentity(dir, "debian")
	if err != nil {
		t.Fatal(err)
	}
	asks(t, dir)
	if id, err := LoadIdentity(dir, "web"); err != nil || id.Name != "web" || id.ID == first.ID {
		t.Errorf("%+v, %v; was %+v", id, err, first)
	}
}
