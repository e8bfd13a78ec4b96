//go:build release

package integration

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// TestPublishedByCNI: for a namespace without a container, until DEL.
func TestPublishedByCNI(t *testing.T) {
	t.Parallel()
	n := startNode(t, nodeOptions{})
	b := installCNI(n)
	pod := testx.NewNetNS(t)
	cnitool := func(ports, verb string) (string, error) {
		argv := append(b.through(), "env", `CAP_ARGS={"portMappings":[`+ports+`]}`, "CNI_PATH=/opt/cni/bin", "NETCONFPATH=/etc/cni/net.d",
			filepath.Join(b.tools, "cnitool"), verb, "stellar", pod.Path)
		out, err := exec.CommandContext(t.Context(), argv[0], argv[1:]...).CombinedOutput()
		return string(out), err
	}
	if out, err := cnitool(`{"hostPort":22,"containerPort":22}`, "add"); err == nil || !strings.Contains(out, "host port 22 is reserved for SSH") {
		t.Errorf("port 22: %v %s", err, out)
	}
	const web = `{"hostPort":8080,"containerPort":7000,"protocol":"tcp"}`
	if out, err := cnitool(web, "add"); err != nil {
		t.Fatalf("%v %s", err, out)
	}
	n.background(pod, probe, "serve", "0.0.0.0:7000")
	n.answers(n.outside, "192.0.2.1:8080")
	if out, err := cnitool(web, "del"); err != nil {
		t.Fatalf("%v %s", err, out)
	}
	if out, err := n.outside.Output("timeout", "2", probe, "call", "192.0.2.1:8080"); err == nil {
		t.Errorf("after DEL the port answers %s", out)
	}
}
