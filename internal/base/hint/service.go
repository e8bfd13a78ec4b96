package hint

import "strings"

// The names of Stellar's services.
const (
	Agent = "stellar"
	// DNSServer is a service only under systemd. Elsewhere the agent starts the DNS server.
	DNSServer = "stellar-dns"
)

// action is an operation on a service. Except for showLog, its value is the verb of systemctl.
type action string

const (
	start   action = "start"
	stop    action = "stop"
	restart action = "restart"
	reload  action = "reload-or-restart"
	status  action = "status"
	edit    action = "edit"
	showLog action = "log"
)

// Start returns the command that starts a service.
func Start(service string) Command { return onService(start, service) }

// Stop returns the command that stops a service.
func Stop(service string) Command { return onService(stop, service) }

// Restart returns the command that restarts a service.
func Restart(service string) Command { return onService(restart, service) }

// Reload returns the command that makes a service read its configuration again.
func Reload(service string) Command { return onService(reload, service) }

// Status returns the command that shows whether a service runs.
func Status(service string) Command { return onService(status, service) }

// EditUnit returns the command that opens a drop-in of a systemd unit in an editor.
func EditUnit(service string) Command { return onService(edit, service) }

// AgentLog returns the command that shows the end of the agent's log.
func AgentLog() Command { return onService(showLog, Agent) }

// SetConfig returns the command that sets a key of the agent's configuration and restarts the agent.
func SetConfig(key, value string) Command {
	return AsRoot("stellar agent config set " + key + " " + value).Then(Restart(Agent))
}

func onService(a action, service string) Command {
	return Command{steps: []step{{action: a, service: service, root: a != status}}}
}

// commandLine returns the shell line for the step, or "" if the init system has none.
func (s step) commandLine(system Init) string {
	switch {
	case s.action == "":
		return s.line
	case system == Systemd && s.action == showLog:
		return "journalctl -u " + s.service + " -n 50"
	case system == Systemd:
		return "systemctl " + string(s.action) + " " + s.service
	case s.action == status && s.service == DNSServer:
		return "pgrep -af 'dns serve'"
	case s.action == status && system == UnknownInit:
		return "pgrep -a " + s.service
	case system == UnknownInit, s.service == DNSServer, s.action == edit:
		return ""
	case s.action == showLog:
		return "tail -n 50 /var/log/" + s.service + ".log"
	}
	return "rc-service " + s.service + " " + s.verb()
}

// description says in words what an action on a service does or shows.
func (s step) description() string {
	switch {
	case s.action == showLog:
		return "the agent's output"
	case s.action == edit:
		return "a drop-in for the systemd unit " + s.service
	case s.service == DNSServer:
		return "end the process of Stellar's DNS server (the agent starts a new one)"
	}
	return s.verb() + " the service " + s.service
}

func (s step) verb() string { return strings.TrimPrefix(string(s.action), "reload-or-") }
