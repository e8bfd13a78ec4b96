//go:build release

package integration

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestGuidesForExistingHost runs the guides' commands for a user whose home machine already runs Traefik and
// PostgreSQL. The user types the README's example, undoes it and connects the network again, all without a restart.
// The user then publishes the apps, splits a project across machines, starts a second Traefik, and removes Stellar.
// After each guide, the app must still show the database row that was stored at the start.
func TestGuidesForExistingHost(t *testing.T) {
	t.Parallel()
	h := newGuideHomelab(t)
	h.connectWithoutRestart()
	h.forwardProxyPorts()
	h.followDiagnoseGuide()
	h.connectTraefikToDiscovery()
	h.splitByProfiles("10.")
	h.startTraefikOnServer()
	h.removeStellar()
}

// TestGuidesInOrder types the six numbered guides one after the other, on the homelab that the first guide describes.
// Before the last guide, it also moves Traefik. So each guide must work with what the earlier guides have left behind.
func TestGuidesInOrder(t *testing.T) {
	t.Parallel()
	h := newGuideHomelab(t)
	h.addFileProvider()
	h.joinMachines()
	h.connectProxyNetwork()
	h.forwardProxyPorts()
	h.restrictNAS()

	phone := h.followPhoneGuide()
	laptop := h.addLaptop(readGuide(t, laptopGuide)[1])
	h.addExternalServices()
	h.laptopOpensNAS(laptop)
	h.phoneGets(phone, "photos", "photos")

	h.useDiscoverySocket()
	h.nameExternalServices()
	h.copyTraefikToServer()
	h.follow(readSection(t, moveTraefikGuide, "3.")...)
	h.internetGets("notes", "first note for "+homelabVisitor+" via 10.")
	h.keepTraefikAtHome()

	h.splitByProfiles("172.") // The app and Traefik are on one machine again.
	h.internetGets("assistant", "assistant")
	for _, private := range []string{"photos", "nas"} {
		h.internetGets(private, "Forbidden")
		h.lanGets(private, private)
	}
	h.onlyHomeTraefikServes(phone)
}

// connectWithoutRestart types the README's example and undoes it. It then connects the network as the guide for an
// existing host does.
func (h *guideHomelab) connectWithoutRestart() {
	const identity = "{{.Id}} {{.State.StartedAt}} {{json .NetworkSettings}}"
	before := h.homeContainers(identity)
	h.followReadme()
	h.lanGets("notes", "first note for 192.168.1.1 via 172.")

	h.follow(readSection(h.t, proxyGuide, "Undo it")...)
	h.follow(readSection(h.t, existingHostGuide, "Undo it")...)
	h.lanGets("notes", "first note for 192.168.1.1 via 172.")
	h.server.refuses(4, "stellar docker connect", "port", "add", "80", "traefik")
	h.server.cli("check", "--all-nodes")

	h.connectProxyNetwork()
	if after := h.homeContainers(identity); after != before {
		h.t.Errorf("the containers are\n%s\nand were\n%s", after, before)
	}
	h.home.enter(tutorialStep{script: "cd ~/notes && git status --porcelain --ignored | diff - <(echo '!! .env')\n"})
}

// connectTraefikToDiscovery types the guide for Traefik's labels, for a Traefik without a file provider.
func (h *guideHomelab) connectTraefikToDiscovery() {
	h.followTraefikGuide(func(settings string) {
		h.home.saveProject("traefik", homeTraefikProject(h.t))
		h.home.addToProject("traefik", settings)
	})
	h.internetGets("notes", "first note for "+homelabVisitor+" via 172.") // The app still sees Traefik's Docker address.
	h.internetGets("photos", "Forbidden")
}

// startTraefikOnServer starts a second Traefik on the server. This Traefik must serve only the apps in the network
// named "public", even though apps in other networks have Traefik labels too.
func (h *guideHomelab) startTraefikOnServer() {
	h.follow(readGuide(h.t, newProxyGuide)[0]) // It removes the forwarded ports.
	steps := readSection(h.t, newProxyGuide, "Traefik, by labels")
	if err := os.WriteFile(filepath.Join(h.server.home, "offline.yaml"), []byte(offlineTraefikExample(h.server.node)), 0o600); err != nil {
		h.t.Fatal(err)
	}
	steps[0].script = strings.Replace(steps[0].script, "docker compose", "cp ~/offline.yaml compose.yaml && docker compose", 1)
	steps[1].script = strings.Replace(steps[1].script, "nano compose.yaml\n", "", 1)
	h.home.daemon.load(scriptImage(h.t, "docker.io/library/nginx:alpine", "echo wiki >/tmp/index.html; exec httpd -f -h /tmp"))
	h.follow(steps...)
	h.internetGets("wiki", "wiki")
	h.internetGets("notes", "404 page not found")
	h.lanGets("notes", "v2 first note")
}

// removeStellar uninstalls Stellar from both machines, and checks that the apps still work on the home machine. It
// first makes the configuration edits for which the guide gives no commands.
func (h *guideHomelab) removeStellar() {
	h.home.enter(tutorialStep{script: "stellar docker revert --dry-run 2>&1 | grep 'traefik mounts the discovery socket'\n"})
	h.home.startTraefikWithDockerSocket()
	h.home.enter(tutorialStep{script: "stellar docker revert --dry-run 2>&1 | { ! grep warning; }\n"})

	h.home.enter(tutorialStep{script: "cd ~/notes && sed -i 's/^COMPOSE_PROFILES=home$/&,server/' .env\n"})
	h.server.enter(tutorialStep{script: "cd ~/notes\n"})
	uninstall(h.home, h.server, h.home)
	h.lanGets("notes", "v2 first note for 192.168.1.1 via 172.")
	h.lanGets("photos", "photos")
}

// followPhoneGuide types the guide for a phone. The phone must open a private app by its usual name, through WireGuard,
// while the internet gets 403.
func (h *guideHomelab) followPhoneGuide() (phone *laptop) {
	steps := readGuide(h.t, laptopGuide)
	phone = h.addPhone(steps[0])
	h.phoneReachesMachines(phone)
	h.follow(steps[2])
	h.phoneGets(phone, "photos", "Forbidden")
	h.admitDevice(phone)
	h.internetGets("photos", "Forbidden")
	h.lanGets("photos", "photos")
	// The trace cannot open a connection from the phone, so its last hop stays unchecked.
	h.server.refuses(5, "no broken hop found", "trace", "phone", "photos.example.com:443")
	h.neighbourGetsDockerAddress()
	h.recordFollowsProxy(phone)
	return phone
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
		out, err := h.home.daemon.do("exec", "photos-photos-1", "nslookup", "-type=a", "photos.example.com")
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
