package main

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/redact"
)

// bugreport collects what helps to find a fault into one file. It leaves out what is
// secret, and redacts all text besides.
type bugreport struct {
	app *app
	agentFlags
	file string
}

func (a *app) bugreportCommand() *cobra.Command {
	c := &bugreport{app: a}
	cmd := &cobra.Command{
		Use: "bugreport", Short: "Collect diagnostics into an archive for a bug report", Args: cobra.NoArgs,
		Long: "Writes a .tar.gz with mode 0600. It contains the agent's state, log, events, metrics and\n" +
			"goroutines, the output of other stellar commands, and Stellar's kernel objects. If the\n" +
			"agent is down, the archive says which parts are missing.\n\n" +
			"The archive includes the names and addresses of containers and nodes. It excludes keys,\n" +
			"tokens, and the environment, labels and annotations of containers.",
		Example: "  stellar bugreport\n" +
			"  stellar bugreport -O /tmp/report.tar.gz",
	}
	c.add(cmd, "data-dir", "containerd-address")
	cmd.Flags().StringVarP(&c.file, "file", "O", "", "output file (default ./stellar-bugreport-HOST-TIME.tar.gz)")
	return a.attach(cmd, waitTimeout, c.run)
}

// reportFile is one file of the report.
type reportFile struct {
	Name string `json:"name"`
	Size int    `json:"bytes"`
	Note string `json:"note"` // what is wrong with it; empty: nothing
	data []byte
}

func (c *bugreport) run(ctx context.Context, _ []string, stdout, _ io.Writer) error {
	now := time.Now().UTC()
	host, err := os.Hostname()
	if err != nil {
		host = "unknown"
	}
	name := "stellar-bugreport-" + host + "-" + now.Format("20060102-150405")
	path := cmp.Or(c.file, name+".tar.gz")
	if dir, err := os.Stat(filepath.Dir(path)); err != nil || !dir.IsDir() {
		return api.Errorf(api.CodeInvalid, "%s is not a directory", filepath.Dir(path))
	}
	files := c.collect(ctx)
	if err := ctx.Err(); err != nil {
		return err
	}
	files = append([]reportFile{{Name: "README.txt", data: readme(now, files)}}, files...)
	for i := range files {
		files[i].data = redact.Text(files[i].data)
		files[i].Note = string(redact.Text([]byte(files[i].Note)))
		files[i].Size = len(files[i].data)
	}
	packed, err := pack(name, now, files)
	if err != nil {
		return err
	}
	if err := c.app.writeForUser(path, packed); err != nil {
		return err
	}
	return c.print(stdout, path, len(packed), files)
}

// collect asks all sources at once: one that hangs does not keep the others.
func (c *bugreport) collect(ctx context.Context) []reportFile {
	var mu sync.Mutex // guards files
	var files []reportFile
	var wg sync.WaitGroup
	from := func(source func(context.Context) []reportFile) {
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, callTimeout)
			defer cancel()
			got := source(ctx)
			mu.Lock()
			defer mu.Unlock()
			files = append(files, got...)
		})
	}
	from(c.fromAgent)
	for _, args := range reportCommands {
		from(func(ctx context.Context) []reportFile { return []reportFile{c.fromCommand(ctx, args)} })
	}
	for _, source := range c.hostSources() {
		from(source)
	}
	wg.Wait()
	slices.SortFunc(files, func(a, b reportFile) int { return cmp.Compare(a.Name, b.Name) })
	return files
}

// fromAgent is what only the agent can tell.
func (c *bugreport) fromAgent(ctx context.Context) []reportFile {
	failed := func(err error) reportFile {
		return reportFile{Name: "agent/ERROR.txt", Note: err.Error(), data: []byte(err.Error() + "\n")}
	}
	cl, err := c.app.dial()
	if err != nil {
		return []reportFile{failed(err)}
	}
	defer cl.Close()
	got, err := cl.Bugreport(ctx)
	var files []reportFile
	for _, f := range got {
		// A name comes from the agent, and becomes a path of who unpacks the report.
		files = append(files, reportFile{Name: "agent/" + filepath.Base(f.Name), data: f.Data})
	}
	if err != nil {
		files = append(files, failed(err))
	}
	return files
}

// reportCommands are the commands whose output is in the report.
var reportCommands = [][]string{
	{"version"}, {"status"}, {"check"}, {"events"}, {"endpoint", "ls"}, {"node", "ls"}, {"ipam", "ls"}, {"ipam", "check"},
	{"route", "ls"}, {"route", "ls", "--drift"}, {"raft", "peers"}, {"raft", "stats"}, {"cni", "status"}, {"network", "ls"}, {"dns", "ls"},
}

// fromCommand runs a command of this program and keeps what it prints.
func (c *bugreport) fromCommand(ctx context.Context, args []string) reportFile {
	var out, problems bytes.Buffer
	sub := &app{stdin: c.app.stdin, stdout: &out, stderr: &problems, getenv: c.app.getenv}
	line := append(slices.Clone(args), "-o", formatJSON)
	if c.app.address != "" {
		line = append(line, "-a", c.app.address)
	}
	if args[0] == "check" { // Without the agent, it reads the configuration and the data directory itself.
		line = append(line, "--config="+c.agentFlags.file, "--data-dir="+*c.set["data-dir"], "--containerd-address="+*c.set["containerd-address"])
	}
	code := sub.main(ctx, line)
	f := reportFile{Name: "commands/" + strings.ReplaceAll(strings.Join(args, "-"), "---", "-") + ".json", data: out.Bytes()}
	if code != exitOK {
		f.Note = fmt.Sprintf("exit code %d", code)
		if out.Len() == 0 {
			f.data = problems.Bytes()
		}
	}
	return f
}

// readme says what the report is.
func readme(now time.Time, files []reportFile) []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, "Stellar %s bug report, created %s.\n\n", versionText(buildInfo()), now.Format(time.RFC3339))
	b.WriteString("agent/     state of the running agent\n" +
		"commands/  output of `stellar …` commands\n" +
		"host/      state of the host and its kernel\n\n" +
		"Keys, tokens, and the environments, labels and annotations of containers are left\n" +
		"out; " + redact.Mark + " replaces anything that looked like a secret. Names and\n" +
		"addresses of containers and nodes are included.\n\n")
	for _, f := range files {
		if f.Note != "" {
			fmt.Fprintf(&b, "%s: %s\n", f.Name, f.Note)
		}
	}
	return b.Bytes()
}

// pack makes the archive, with everything in one directory.
func pack(dir string, now time.Time, files []reportFile) ([]byte, error) {
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	t := tar.NewWriter(z)
	for _, f := range files {
		err := t.WriteHeader(&tar.Header{Name: dir + "/" + f.Name, Mode: 0o600, Size: int64(len(f.data)), ModTime: now.Truncate(time.Second)})
		if err != nil {
			return nil, err
		}
		if _, err := t.Write(f.data); err != nil {
			return nil, err
		}
	}
	if err := t.Close(); err != nil {
		return nil, err
	}
	if err := z.Close(); err != nil {
		return nil, err
	}
	return b.Bytes(), nil
}

var reportColumns = []column[reportFile]{
	{head: "FILE", cell: func(f reportFile) string { return f.Name }},
	{head: "BYTES", cell: func(f reportFile) string { return fmt.Sprint(f.Size) }},
	{head: "NOTE", cell: func(f reportFile) string { return f.Note }},
}

func (c *bugreport) print(w io.Writer, path string, size int, files []reportFile) error {
	switch c.app.output {
	case formatJSON:
		return printJSON(w, "BugReport", struct {
			File     string       `json:"file"`
			Bytes    int          `json:"bytes"`
			Contents []reportFile `json:"contents"`
		}{path, size, files})
	case formatName:
		_, err := fmt.Fprintln(w, path)
		return err
	}
	if err := (listing[reportFile]{columns: reportColumns}).print(c.app, w, files); err != nil {
		return err
	}
	_, err := fmt.Fprintf(w, "\n%s: %d files, %d bytes, readable only by you.\n"+
		"It contains names and addresses of containers and nodes. Review it before you share it.\n", path, len(files), size)
	return err
}
