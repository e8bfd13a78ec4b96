package events_test

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/wait"
)

// TestExample runs Example as a process of its own, beside a real containerd. Go cannot run it by an output comment,
// because an example cannot skip on a machine without root or containerd.
func TestExample(t *testing.T) {
	const childVariable = "STELLAR_TEST_RUN_EXAMPLE"
	if os.Getenv(childVariable) != "" {
		Example()
		return
	}
	t.Parallel()
	containerd := testx.StartContainerd(t, testx.Options{Images: []testx.Image{testx.MustBusybox(t)}})
	start := func(id, app string) {
		if err := containerd.Run(testx.Run{ID: id, Labels: map[string]string{"app": app}}); err != nil {
			t.Fatal(err)
		}
	}
	start("before", "blog")

	ctx, cancel := context.WithTimeout(t.Context(), 2*wait.Timeout)
	defer cancel()
	example := exec.CommandContext(ctx, os.Args[0], "-test.run=^TestExample$")
	example.Env = append(os.Environ(), childVariable+"=1", "CONTAINERD_ADDRESS="+containerd.Address)
	example.Stderr = t.Output()
	stdout, err := example.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := example.Start(); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(stdout)
	expect := func(want string) {
		if !lines.Scan() || lines.Text() != want {
			t.Errorf("the example printed %q, want %q", lines.Text(), want)
		}
	}
	expect("default/before has the label app=blog")
	start("after", "shop")
	expect("default/after has the label app=shop")

	if err := example.Process.Signal(os.Interrupt); err != nil {
		t.Error(err)
	}
	if err := example.Wait(); err != nil {
		t.Errorf("the example has not ended well after Ctrl-C: %v", err)
	}
}
