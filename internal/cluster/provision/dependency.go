package provision

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"stellar.io/stellar/internal/cluster/ssh"
)

// MissingPackages returns the distribution packages that InstallPackages should install. It returns nil if the agent is
// already running. Two packages are considered:
//   - containerd, which the agent requires.
//   - nftables, which `stellar check` uses to read the firewall.
func (f Facts) MissingPackages() (names []string) {
	if f.Running || !f.programs["apt-get"] && !f.programs["dnf"] {
		return nil
	}
	if f.Containerd == "" {
		names = append(names, "containerd")
	}
	if !f.programs["nft"] {
		names = append(names, "nftables")
	}
	return names
}

// InstallPackages installs packages from the machine's own repositories, and starts containerd. It does not start the
// nftables service, because that would load a ruleset. It calls the waiting callback while apt is locked.
func (m Machine) InstallPackages(ctx context.Context, f Facts, names []string, waiting func(lock string)) error {
	if err := m.installPackages(ctx, f, names, waiting); err != nil {
		return fmt.Errorf("install %s on %s: %w", strings.Join(names, " and "), f.Host, err)
	}
	return nil
}

func (m Machine) installPackages(ctx context.Context, f Facts, names []string, waiting func(lock string)) error {
	install := `dnf install -y -q "$@"`
	if f.programs["apt-get"] {
		install = aptInstall + ` "$@"`
		err := m.runUnlocked(ctx, waiting, aptGet+" update")
		// Ignore the exit status of `apt-get update`, because it fails even if only one repository is broken. Other
		// errors, such as a lost ssh connection, still stop the installation.
		if _, failed := errors.AsType[*ssh.ExitError](err); err != nil && !failed {
			return err
		}
	}
	const start = `case " $* " in *" containerd "*) enable_service containerd ;; esac`
	return m.runUnlocked(ctx, waiting, serviceFunctions+"exec >&2\n"+install+"\n"+start, names...)
}
