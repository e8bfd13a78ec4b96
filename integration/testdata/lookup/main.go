// Command lookup resolves each NAME=ADDRESS of its arguments for ever, with Go's own resolver. It
// prints a line for each wrong answer and for each round. ../lookup.c does the same with a libc.
package main

import (
	"fmt"
	"net"
	"os"
	"strings"
	"time"
)

func main() {
	for range time.Tick(20 * time.Millisecond) {
		for _, arg := range os.Args[1:] {
			name, want, _ := strings.Cut(arg, "=")
			if got, err := net.LookupHost(name); err != nil || len(got) != 1 || got[0] != want {
				fmt.Println("wrong:", arg, got, err)
			}
		}
		fmt.Println("round")
	}
}
