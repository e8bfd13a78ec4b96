package broken

import (
	"fmt"
	"net"
	"strconv"
	"strings"
)

// Probe is a TCP connection that a test tries. Its text is "FROM TO:PORT", or "FROM TO:PORT ANSWER".
type Probe struct {
	From string // a container, a node or the stranger
	To   string // a container, a node, an address, or a name that From resolves
	Port int
	// Answer is the name of the web server that must answer. If it is empty, any server may answer.
	Answer string
}

// UnmarshalText parses a probe.
func (p *Probe) UnmarshalText(text []byte) error {
	words := strings.Fields(string(text))
	if len(words) != 2 && len(words) != 3 {
		return fmt.Errorf("probe %q: want FROM TO:PORT [ANSWER]", text)
	}
	host, port, err := net.SplitHostPort(words[1])
	if err != nil {
		return fmt.Errorf("probe %q: %w", text, err)
	}
	number, err := strconv.Atoi(port)
	if err != nil {
		return fmt.Errorf("probe %q: %w", text, err)
	}
	*p = Probe{From: words[0], To: host, Port: number, Answer: strings.Join(words[2:], "")}
	return nil
}

func (p Probe) String() string {
	return p.From + " to " + net.JoinHostPort(p.To, strconv.Itoa(p.Port))
}
