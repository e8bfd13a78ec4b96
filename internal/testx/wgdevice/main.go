// Command wgdevice is a WireGuard interface for tests on kernels that have none: the same
// protocol in a process, set up by the same calls. It runs until it gets a signal.
package main

import (
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"

	"golang.zx2c4.com/wireguard/conn"
	"golang.zx2c4.com/wireguard/device"
	"golang.zx2c4.com/wireguard/ipc"
	"golang.zx2c4.com/wireguard/tun"
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: wgdevice INTERFACE")
		os.Exit(2)
	}
	if err := run(os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, "wgdevice:", err)
		os.Exit(1)
	}
}

// steady is an interface that goes on when the kernel had more news of links than its reader could
// take, as when hundreds of containers end. The library closes it then.
type steady struct{ tun.Device }

func (s steady) Read(packets [][]byte, sizes []int, offset int) (int, error) {
	for {
		if n, err := s.Device.Read(packets, sizes, offset); !errors.Is(err, syscall.ENOBUFS) {
			return n, err
		}
	}
}

func run(name string) error {
	t, err := tun.CreateTUN(name, device.DefaultMTU)
	if err != nil {
		return err
	}
	file, err := ipc.UAPIOpen(name)
	if err != nil {
		return err
	}
	l, err := ipc.UAPIListen(name, file)
	if err != nil {
		return err
	}
	defer l.Close() // removes the socket
	d := device.NewDevice(steady{t}, conn.NewDefaultBind(), &device.Logger{Verbosef: device.DiscardLogf, Errorf: log.New(os.Stderr, name+": ", log.LstdFlags).Printf})
	defer d.Close()
	failed := make(chan error, 1)
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				failed <- err
				return
			}
			go d.IpcHandle(c)
		}
	}()
	ended := make(chan os.Signal, 1)
	signal.Notify(ended, syscall.SIGINT, syscall.SIGTERM)
	fmt.Println("ready")
	select {
	case err := <-failed:
		return err
	case <-ended:
	case <-d.Wait():
	}
	return nil
}
