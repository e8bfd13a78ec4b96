package packaging

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/cluster"
)

// TestNextStepFitsTheMachine checks which commands the last lines of an installation suggest.
func TestNextStepFitsTheMachine(t *testing.T) {
	t.Parallel()
	const (
		listed = "[cluster]\njoin = [\"10.0.0.11\"]\n"
		create = "cluster init, cluster join --ssh USER@THAT-MACHINE"
		await  = "status --wait"
	)
	for _, tt := range []struct{ name, config, dataFile, data, want string }{
		{"the default configuration", config.DefaultFile(), "", "", create},
		{"an empty list", "[cluster]\njoin = [ ] # [\"a\"]\nfounder = \"\"", "", "", create},
		{"a comment", "[cluster]\n# join = [\"a\"]", "", "", create},
		{"a list", listed, "", "", await},
		{"several lines", "[cluster]\r\njoin = [ # control nodes\r\n\t'a',\r\n]", "", "", await},
		{"a dotted key", "cluster.\"join\"=[\"a\"]", "", "", await},
		{"a former member", listed, cluster.FormerMemberFile, "", "cluster join"},
		{"a former member without a list", "", cluster.FormerMemberFile, "", create},
		{"a member of an abandoned rival", listed, cluster.FormerMemberFile, "0123abcd", await},
		{"a member", listed, "tls/node.crt", "", ""},
	} {
		dest := t.TempDir()
		files := map[string]string{config.DefaultPath: tt.config}
		if tt.dataFile != "" {
			files[filepath.Join(config.DefaultConfig().DataDir, tt.dataFile)] = tt.data
		}
		for name, text := range files {
			if err := os.MkdirAll(filepath.Dir(dest+name), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(dest+name, []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		cmd := exec.CommandContext(t.Context(), "./setup", "next")
		cmd.Env = append(os.Environ(), "DESTDIR="+dest)
		out, err := cmd.CombinedOutput()
		var commands []string
		for line := range strings.Lines(string(out)) {
			if _, command, ok := strings.Cut(line, "sudo stellar "); ok {
				commands = append(commands, strings.TrimSpace(command))
			}
		}
		if got := strings.Join(commands, ", "); got != tt.want || err != nil {
			t.Errorf("%s: got %q (%v), want %q", tt.name, got, err, tt.want)
		}
	}
}
