package docker

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/internal/base/input"
	"stellar.io/stellar/internal/engine"
)

// errTracked means that git already tracks the file. Ignore patterns have no effect on a tracked file.
var errTracked = errors.New("git tracks the file")

// hideFromGit makes git ignore the compose override file that Stellar saved at path. The file is then not committed,
// and a plain `git clean` does not delete it.
func (c *Compose) hideFromGit(ctx context.Context, path string) {
	ctx, cancel := context.WithTimeout(ctx, engine.CallTimeout)
	defer cancel()
	switch list, err := excludeFromGit(ctx, path); {
	case errors.Is(err, errTracked):
		c.env.Warn("git tracks %s, which is right only for this machine; type `git rm --cached %s`, and commit", path, shellescape.Quote(path))
	case err != nil:
		c.env.Warn("cannot make git ignore %s, which is right only for this machine; add it to .gitignore: %v", path, err)
	case list != "":
		c.env.Say("Listed %s in %s, so that git ignores it.", filepath.Base(path), list)
	}
}

// patternSyntax matches the characters that have a meaning in a pattern of gitignore.
var patternSyntax = regexp.MustCompile(`[\\*?\[ ]`)

// maxExcludeSize is the maximum number of bytes that excludeFromGit reads from info/exclude.
const maxExcludeSize = 16 << 20

// excludeFromGit adds a file to its repository's info/exclude, and returns the path of info/exclude. It returns "" if
// the file is in no repository, if git is not installed, or if git already ignores the file.
func excludeFromGit(ctx context.Context, path string) (list string, err error) {
	tree, name := findWorkTree(path)
	if git, _ := exec.LookPath("git"); tree == "" || git == "" {
		return "", nil
	}
	if err := tree.refuseTracked(ctx, name); err != nil {
		return "", err
	}
	if _, err := tree.git(ctx, "check-ignore", "--quiet", "--no-index", "./"+name); err == nil {
		return "", nil
	}
	if strings.ContainsAny(name, "\r\n") {
		return "", errors.New("its path has a line break")
	}
	if list, err = tree.git(ctx, "rev-parse", "--git-path", "info/exclude"); err != nil {
		return "", err
	}
	if !filepath.IsAbs(list) {
		list = filepath.Join(string(tree), list)
	}
	pattern := "/" + patternSyntax.ReplaceAllString(name, `\$0`)
	// A missing info/exclude counts as empty.
	if text, _ := input.File(list, maxExcludeSize); slices.Contains(strings.Split(string(text), "\n"), pattern) {
		return "", errors.New("a pattern with ! overrules info/exclude")
	}
	// Append the pattern as the repository's owner. If root did the write, a symbolic link in the repository could
	// redirect it to any file.
	const script = `mkdir -p "${1%/*}" && printf '\n# Written by Stellar for this machine.\n%s\n' "$2" >>"$1"`
	_, err = tree.run(ctx, "/bin/sh", "-c", script, "sh", list, pattern)
	return list, err
}

// workTree is the top directory of a git repository, a linked worktree or a submodule.
type workTree string

// findWorkTree returns the git work tree that contains a file, and the file's path relative to that tree. Both are ""
// if the file is in no repository.
func findWorkTree(path string) (tree workTree, name string) {
	path, err := filepath.EvalSymlinks(absolute(path))
	if err != nil {
		return "", ""
	}
	for dir := path; dir != filepath.Dir(dir); {
		dir, name = filepath.Dir(dir), filepath.Join(filepath.Base(dir), name)
		if engine.Exists(filepath.Join(dir, ".git")) {
			return workTree(dir), name
		}
	}
	return "", ""
}

func (w workTree) refuseTracked(ctx context.Context, name string) error {
	tracked, err := w.git(ctx, "--literal-pathspecs", "ls-files", "--", name)
	if tracked != "" {
		return errTracked
	}
	return err
}

func (w workTree) git(ctx context.Context, args ...string) (string, error) {
	return w.run(ctx, "git", append([]string{"-c", "core.fsmonitor="}, args...)...)
}

// run runs a program as the repository's owner, and returns its output without the last line end.
func (w workTree) run(ctx context.Context, program string, args ...string) (string, error) {
	cmd := commandAsOwner(ctx, []string{filepath.Join(string(w), ".git"), string(w)}, program, args...)
	cmd.Dir = string(w)
	// Drop inherited variables such as GIT_DIR, which is set when Stellar runs from a git hook.
	cmd.Env = slices.DeleteFunc(cmd.Env, func(variable string) bool { return strings.HasPrefix(variable, "GIT_") })
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		message, _, _ := strings.Cut(string(exit.Stderr), "\n")
		err = fmt.Errorf("%w: %s", err, message)
	}
	return strings.TrimSuffix(string(out), "\n"), err
}
