// Command testplan selects the tests of `make test`. It appends its selection to COMMAND, which takes the arguments of
// `go test`, and runs COMMAND unless the selection is empty. It must be started in the module's root.
//
//	testplan changed PACKAGE... -- COMMAND  the packages whose inputs differ from their last pass
//	testplan all PACKAGE... -- COMMAND      all packages; like changed, it records their passes
//	testplan skipped                        prints the tests that skipped themselves in their package's last run
//
// inputs.go lists the files that can change a result.
package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
)

var errUsage = errors.New("usage: testplan changed|all PACKAGE... -- COMMAND, or testplan skipped")

func main() {
	if err := run(".", os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "testplan:", err)
		os.Exit(1)
	}
}

// run executes a command line in the module at root.
func run(root string, args []string, out io.Writer) error {
	if slices.Equal(args, []string{"skipped"}) {
		return printSkipped(root, out)
	}
	separator := slices.Index(args, "--")
	if separator < 2 || separator == len(args)-1 {
		return errUsage
	}
	verb, patterns, command := args[0], args[1:separator], args[separator+1:]
	m, err := loadModule(root)
	if err != nil {
		return err
	}
	packages, err := m.tested(patterns)
	if err != nil {
		return err
	}
	switch verb {
	case "all":
		if err := forgetPasses(m, packages); err != nil {
			return err
		}
		return runChanged(m, packages, command, out)
	case "changed":
		return runChanged(m, packages, command, out)
	}
	return errUsage
}
