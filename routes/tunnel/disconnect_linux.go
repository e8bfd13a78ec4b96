package tunnel

import (
	"errors"
	"fmt"
	"os"

	"golang.zx2c4.com/wireguard/wgctrl"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"
)

// Disconnect removes all peers from the named WireGuard device, so that the device sends nothing. The routes stay, and
// the next Device adds the peers again. Disconnect does nothing if there is no such device.
func Disconnect(name string) error {
	wg, err := wgctrl.New()
	if err != nil {
		return fmt.Errorf("wireguard: %w", err)
	}
	err = wg.ConfigureDevice(name, wgtypes.Config{ReplacePeers: true})
	if errors.Is(err, os.ErrNotExist) {
		err = nil
	}
	if err := errors.Join(err, wg.Close()); err != nil {
		return fmt.Errorf("remove the peers of %s: %w", name, err)
	}
	return nil
}
