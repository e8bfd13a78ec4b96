package integration

import "strings"

// movePublishedService moves a service with ports from home to the public server, without a terminal. Only the first
// command that would open a service's port to the internet asks.
func (p *splitProject) movePublishedService() {
	file := func(toolPort string) string {
		return composeServer + `services:
  admin: {<<: *server, environment: {WHO: admin}, ports: ["8081:80"]}
  tool: {<<: *server, ports: ["` + toolPort + `"]}
`
	}
	home, cloud := p.home.project("panel", file("127.0.0.1:8082:80")), p.cloud.project("panel", file("127.0.0.1:8082:80"))
	wantOutput(p.t, home.unattended("stellar compose up -d admin"), 0)
	wantOutput(p.t, cloud.unattended("stellar compose up -d --join tool"), 0)
	wantOutput(p.t, home.unattended("stellar compose down admin"), 0)

	wantOutput(p.t, cloud.unattended("stellar compose up -d admin"), 2, "Really open 8081/tcp of admin to the internet?", "192.0.2.1", `"127.0.0.1:8081:80/tcp"`)
	if names := cloud.nerd("ps", "--all", "--format", "{{.Names}}"); strings.Contains(names, "admin") {
		p.t.Errorf("after the refusal, the server has the containers\n%s", names)
	}
	cloud.compose("up", "-d", "admin")
	cloud.serves(p.cloud.machine.lab.lan.Outside, "192.0.2.1:8081", "admin")
	wantOutput(p.t, cloud.unattended("stellar compose down; stellar compose up -d"), 0)

	cloud.write("compose.yaml", file("8082:80"))
	wantOutput(p.t, cloud.unattended("stellar compose up -d"), 2, "Really open 8082/tcp of tool to the internet?")
	wantOutput(p.t, home.unattended("stellar compose create admin; stellar compose down admin"), 0) // The internet does not reach the home.
	cloud.compose("down", "admin", "tool")
}
