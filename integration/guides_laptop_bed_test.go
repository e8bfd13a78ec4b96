package integration

import (
	"strings"

	"stellar.io/stellar/internal/testx"
)

const (
	laptopGuide = "guides/laptop.md"
	// guidePhone is the phone's address in the guide's example.
	guidePhone = "10.64.0.2"
)

// addLaptop types the step that adds the laptop, and connects the laptop from the internet.
func (h *guideHomelab) addLaptop(step tutorialStep) *laptop {
	h.follow(step)
	return h.connectDevice("wg.conf")
}

// connectDevice starts a WireGuard client on the internet, with a configuration file from the server's home directory.
func (h *guideHomelab) connectDevice(file string) *laptop {
	config := h.server.output(h.server.command(h.server.home, "cat", file)).stdout
	host := testx.NewNetNS(h.t)
	h.reader.connect(host, "eth0", 30)
	return newLaptop(h.t, host, config)
}

// admitDevice adds the device's address to the middleware, as the guide's third step does, and opens the private app.
func (h *guideHomelab) admitDevice(device *laptop) {
	steps := readSection(h.t, laptopGuide, "3.")
	labels, restart := steps[0], steps[1]
	h.addPhotosLabels(strings.ReplaceAll(labels.script, guidePhone, device.addr))
	h.follow(restart)
	h.phoneGets(device, "photos", "photos")
}

// phoneGets resolves SITE.example.com with the phone's DNS server, and requests the page there until it begins with prefix.
func (h *guideHomelab) phoneGets(phone *laptop, site, prefix string) {
	h.t.Helper()
	h.server.eventually("the phone opens "+site, func() error {
		address, err := phone.resolve(site + ".example.com")
		if err != nil {
			return err
		}
		return checkPage(phone.host, address, site, prefix)
	})
}
