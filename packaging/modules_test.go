package packaging

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx/need"
)

// fakeKernel is a shell script that runs modules.sh twice with stubs for modprobe, apt-get and other programs. The
// stubs log their actions to a file named "calls". Kernel modules count as built in, unless they are listed in
// $LOADABLE (modprobe can load them) or in $ABSENT (apt must install them first).
const fakeKernel = `
mkdir -p bin modules/1.0-azure
[ -n "$MONOLITHIC" ] || touch modules/1.0-azure/modules.dep
echo "ID=$DISTRIBUTION" >os-release
sed -e "s|/lib/modules|$PWD/modules|" -e "s|/etc/os-release|$PWD/os-release|" "$0" >modules.sh
stub() { printf '#!/bin/bash\n%s\n' "$2" >"bin/$1"; chmod +x "bin/$1"; }
stub uname 'echo 1.0-azure'
stub id 'echo 0'
stub sysctl 'echo "sysctl $2" >>calls'
stub apt-get '[ "$1" = update ] || { echo "install ${*: -1}" >>calls; touch installed; }'
stub modprobe '
for module in "$@"; do [[ -e installed || " $ABSENT " != *" $module "* ]] || exit 1; done
[[ " $LOADABLE $ABSENT " = *" $module "* && ! -e loaded-$module ]] || exit 0
if [ "$1" = --dry-run ]; then echo "insmod $module.ko"; else echo "load $module" >>calls; touch "loaded-$module"; fi'
touch calls
for run in first second; do PATH=$PWD/bin:$PATH bash modules.sh; done`

// TestModulesAreLoaded checks that modules.sh loads each missing kernel module once, and that it turns off iptables
// filtering on bridges after loading br_netfilter.
func TestModulesAreLoaded(t *testing.T) {
	t.Parallel()
	need.Programs(t, "bash", "sed")
	script, err := filepath.Abs("modules.sh")
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		name  string
		env   []string
		calls string
		warns bool
	}{
		{name: "all present"},
		{name: "no module directory", env: []string{"MONOLITHIC=1", "ABSENT=br_netfilter"}},
		{name: "Docker 28", env: []string{"LOADABLE=br_netfilter"}, calls: "load br_netfilter\nsysctl net.bridge.bridge-nf-call-iptables=0\n"},
		{name: "Ubuntu in a cloud", env: []string{"DISTRIBUTION=ubuntu", "ABSENT=ifb"}, calls: "install linux-modules-extra-1.0-azure\nload ifb\n"},
		{name: "not available", env: []string{"ABSENT=wireguard", "LOADABLE=fuse"}, calls: "load fuse\n", warns: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			cmd := exec.CommandContext(t.Context(), "bash", "-ec", fakeKernel, script)
			cmd.Dir, cmd.Env = t.TempDir(), append(os.Environ(), tt.env...)
			out, err := cmd.CombinedOutput()
			if err != nil || strings.Contains(string(out), "warning") != tt.warns {
				t.Errorf("%v; want a warning: %t\n%s", err, tt.warns, out)
			}
			if calls, err := os.ReadFile(filepath.Join(cmd.Dir, "calls")); err != nil || string(calls) != tt.calls {
				t.Errorf("calls %q, %v; want %q", calls, err, tt.calls)
			}
		})
	}
}
