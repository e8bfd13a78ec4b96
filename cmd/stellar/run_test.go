package main

import (
	"bytes"
	"os"
	"strings"
	"testing"
)

// TestRunWithoutNerdctl: what to install, and what to type until then.
func TestRunWithoutNerdctl(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	for line, want := range map[string]struct {
		code int
		says []string
	}{
		"run -d -p 8080:80 --memory 1g nginx": {exitNotFound, []string{
			"https://github.com/containerd/nerdctl/releases", "\nsudo ctr image pull docker.io/library/nginx:latest\n",
			"\nsudo ctr run --label stellar.io/network=true --label stellar.io/publish=8080:80/tcp --detach docker.io/library/nginx:latest nginx\n",
			"ctr has nothing like --memory.",
		}},
		"run -p 80: nginx": {exitUsage, []string{"type 80:80"}},
	} {
		var out, errs bytes.Buffer
		a := &app{stdin: os.Stdin, stdout: &out, stderr: &errs, getenv: os.Getenv}
		if code := a.main(t.Context(), strings.Fields(line)); code != want.code || out.Len() > 0 {
			t.Errorf("%s: exit code %d, output %q", line, code, &out)
		}
		for _, s := range want.says {
			if !strings.Contains(errs.String(), s) {
				t.Errorf("%s does not say %q:\n%s", line, s, &errs)
			}
		}
	}
}
