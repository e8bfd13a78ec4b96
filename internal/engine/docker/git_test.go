package docker

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"stellar.io/stellar/internal/testx/need"
)

// newRepository creates a temporary directory with a git repository in the subdirectory "repo". It returns the
// directory, and a function that runs a shell script there.
func newRepository(t *testing.T) (dir string, sh func(script string) string) {
	need.Programs(t, "git")
	dir = t.TempDir()
	sh = func(script string) string {
		t.Helper()
		cmd := exec.Command("sh", "-ec", script)
		cmd.Dir, cmd.Env = dir, []string{"PATH=" + os.Getenv("PATH"), "HOME=" + dir}
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v: %s", script, err, out)
		}
		return string(out)
	}
	sh("git config --global user.name a; git config --global user.email a@example.com; git init repo; git -C repo commit --allow-empty -m first")
	return dir, sh
}

func TestExcludeFromGit(t *testing.T) {
	for _, tt := range []struct{ name, setup, dir, untracked string }{
		{"no final line end", "printf other >repo/.git/info/exclude; touch repo/other", "repo", ""},
		{"no info directory", "rm -rf repo/.git/info", "repo", ""},
		{"namesake below", "mkdir repo/a; touch repo/a/o.yaml", "repo", "?? a/o.yaml\n"},
		{"glob characters", `mkdir 'repo/[a] \*?'`, `repo/[a] \*?`, ""},
		{"asterisk", "mkdir 'repo/*' repo/a; touch repo/a/o.yaml", "repo/*", "?? a/o.yaml\n"},
		{"symbolic link", "mkdir repo/a; ln -s repo/a link", "link", ""},
		{"worktree", "git -C repo worktree add ../tree", "tree", ""},
		{"submodule", `git init top; git -C top -c protocol.file.allow=always submodule add "$PWD/repo" sub`, "top/sub", ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dir, sh := newRepository(t)
			sh(tt.setup + "; touch '" + tt.dir + "/o.yaml'")
			for _, wantsChange := range []bool{true, false} {
				if list, err := excludeFromGit(t.Context(), filepath.Join(dir, tt.dir, "o.yaml")); err != nil || (list != "") != wantsChange {
					t.Errorf("got %q and %v, want a change: %t", list, err, wantsChange)
				}
			}
			if got := sh("git -C '" + tt.dir + "' status --porcelain -uall"); got != tt.untracked {
				t.Errorf("git status prints %q, want %q", got, tt.untracked)
			}
		})
	}
}

func TestExcludeTrackedFile(t *testing.T) {
	dir, sh := newRepository(t)
	sh("touch repo/o.yaml; git -C repo add o.yaml")
	if _, err := excludeFromGit(t.Context(), dir+"/repo/o.yaml"); !errors.Is(err, errTracked) {
		t.Errorf("got %v", err)
	}
}

// TestExcludeUnderSudo checks that root writes with the rights of the repository's owner.
func TestExcludeUnderSudo(t *testing.T) {
	need.Root(t)
	dir, sh := newRepository(t)
	sh("chmod 755 . ..; touch roots repo/o.yaml; chmod 644 roots; rm -rf repo/.git/info; chown -R 54321 repo")
	if _, err := excludeFromGit(t.Context(), dir+"/repo/o.yaml"); err != nil || sh("find repo ! -uid 54321") != "" {
		t.Errorf("error %v, or a file of root in the repository", err)
	}
	sh(`ln -sf "$PWD/roots" repo/.git/info/exclude`)
	if _, err := excludeFromGit(t.Context(), dir+"/repo/o.yaml"); err == nil || sh("cat roots") != "" {
		t.Errorf("root's file was written through a link, or no error says why not: %v", err)
	}
}
