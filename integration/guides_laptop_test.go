//go:build release

package integration

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestLaptopGuide types the guide for a phone, after the guides that put the home's Traefik on the internet. The phone
// must open a private app by its usual name, through WireGuard, while the internet gets 403.
func TestLaptopGuide(t *testing.T) {
	t.Parallel()
	h := newGuideHomelab(t)
	h.joinMachines()
	h.connectProxyNetwork()
	h.forwardProxyPorts()

	steps := readGuide(t, laptopGuide)
	addPhone, leadName := steps[0], steps[2]
	var scripts string
	for _, step := range slices.Delete(slices.Clone(steps), 1, 2) { // That step adds a laptop in place of the phone.
		scripts += step.script
	}
	if n := strings.Count(scripts, "stellar "); n > 3 {
		t.Errorf("the guide has %d stellar commands for a phone, want at most three", n)
	}
	phone := h.addPhone(addPhone)
	h.phoneReachesMachines(phone)

	h.follow(leadName)
	h.phoneGets(phone, "photos", "Forbidden")
	h.admitDevice(phone)
	h.internetGets("photos", "Forbidden")
	h.lanGets("photos", "photos")
	// The trace cannot open a connection from the phone, so its last hop stays unchecked.
	h.server.refuses(5, "no broken hop found", "trace", "phone", "photos.example.com:443")
	h.server.cli("check", "--all-nodes")
	h.followDiagnoseGuide()

	h.server.cli("dns", "set", "*.example.com", "traefik")
	h.phoneGets(phone, "notes", "first note for "+phone.addr+" via 172.")
	h.neighbourGetsDockerAddress()
	h.recordFollowsProxy(phone)
}

// addPhone types the step that adds the phone, and connects the phone from the internet. The test cannot scan a QR
// code, so it takes the configuration as text.
func (h *guideHomelab) addPhone(step tutorialStep) *laptop {
	step.script = strings.Replace(step.script, " --qr", " >~/phone.conf", 1)
	step.output = strings.Replace(step.output, guidePhone, "…", 1)
	h.follow(step)
	return h.connectDevice("phone.conf")
}

// laptopOpensNAS types the commands that open the NAS from the laptop. The laptop has no resolver of its own, so the
// test asks the laptop's DNS server for the name in the URL.
func (h *guideHomelab) laptopOpensNAS(device *laptop) {
	steps := readSection(h.t, nasGuide, "Open it from your laptop")
	allow, curl := steps[0], strings.Fields(steps[1].script)
	nas, err := url.Parse(curl[len(curl)-1])
	if err != nil {
		h.t.Fatal(err)
	}
	h.follow(allow)
	h.server.eventually("the laptop opens the NAS", func() error {
		address, err := device.resolve(nas.Hostname())
		if err != nil {
			return err
		}
		page, err := device.host.Output(curl[0], append(curl[1:], "-sS", "--noproxy", "*", "-m", "10", "--resolve", nas.Host+":"+address)...)
		if err == nil && strings.TrimSpace(page) != "nas" {
			return fmt.Errorf("the page is %q", page)
		}
		return err
	})
	h.server.refuses(5, "no broken hop found", "trace", "laptop", "nas.proxy:5000")
}

// keepTraefikAtHome types the steps that lead the private app's record to one of the two Traefiks.
func (h *guideHomelab) keepTraefikAtHome() {
	steps := readSection(h.t, moveTraefikGuide, "4.")
	h.home.addToProject("traefik", steps[0].script)
	h.follow(steps[1:3]...)
}

// onlyHomeTraefikServes checks that the private app's name leads only to the Traefik at home, and that the device opens
// the app there.
func (h *guideHomelab) onlyHomeTraefikServes(device *laptop) {
	atHome, err := device.resolve("traefik-home.proxy.stellar.internal")
	if err != nil {
		h.t.Fatal(err)
	}
	answer, err := device.host.Output("busybox", "nslookup", "-type=a", "photos.example.com", device.dns)
	addresses := regexp.MustCompile(`\b10\.79\.\d+\.\d+\b`).FindAllString(answer, -1)
	if err != nil || !slices.Equal(addresses, []string{atHome}) {
		h.t.Fatalf("the name does not lead only to %s: %v\n%s", atHome, err, answer)
	}
	h.awaitPage(device.host, atHome, "photos", "photos")
}

// followDiagnoseGuide types the blocks of the guide for diagnosis on the healthy home machine.
func (h *guideHomelab) followDiagnoseGuide() {
	for _, step := range readGuide(h.t, "guides/diagnose.md") {
		h.home.enter(step)
	}
	h.home.cli("dns", "query", "--container", "traefik", "photos")
}

// phoneReachesMachines checks what `client add` says about the machines: without a grant, and despite ufw, the phone
// reaches a port that Docker publishes at home.
func (h *guideHomelab) phoneReachesMachines(phone *laptop) {
	h.server.eventually("the phone reaches the published port at home", func() error {
		home, err := phone.resolve("home.node.stellar.internal")
		if err != nil {
			return err
		}
		return checkPage(phone.host, home, "notes", "first note")
	})
}

// neighbourGetsDockerAddress checks that a container in the proxy's connected network gets the record from Docker's
// resolver address, with the address that the proxy has in Docker.
func (h *guideHomelab) neighbourGetsDockerAddress() {
	want := h.home.docker("inspect", "--format", "{{.NetworkSettings.Networks.proxy.IPAddress}}", "traefik")
	h.home.eventually("a container resolves the app's name", func() error {
		out, err := h.home.daemon.do("exec", "photos-photos-1", "nslookup", "-type=a", "notes.example.com")
		if err == nil && !strings.Contains(out, "Address: "+want) {
			err = fmt.Errorf("the answer lacks %s:\n%s", want, out)
		}
		return err
	})
}

// recordFollowsProxy stops the proxy and creates it anew. In between, the name has no address, and `check` says why.
func (h *guideHomelab) recordFollowsProxy(phone *laptop) {
	h.home.enter(tutorialStep{script: "cd ~/traefik && docker compose down\n"})
	h.server.eventually("the name has no address", func() error {
		_, err := h.server.run("dns", "query", "photos.example.com")
		if err == nil {
			return errors.New("the name still resolves")
		}
		if !strings.Contains(err.Error(), "a record overrides") {
			return err
		}
		return nil
	})
	h.server.enter(tutorialStep{script: "stellar check 2>&1 || true\n", output: "…photos.example.com has no address…\n"})
	h.home.enter(tutorialStep{script: "docker compose up -d\n"})
	h.phoneGets(phone, "photos", "photos")
}
