package main

import (
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"time"
)

const delayQueuePackets = 20_000

// attachTunnel turns file descriptor 3 into the TUN device "distant". Go's standard library cannot make this ioctl
// (TUNSETIFF with IFF_TUN and IFF_NO_PI) without package unsafe.
const attachTunnel = `import fcntl, struct; fcntl.ioctl(3, 0x400454CA, struct.pack("16sH22x", b"distant", 0x1001))`

// startDelay makes the nodes reachable at distantHost with the given round trip.
//
// A TUN device returns each packet after half the round trip, with its addresses swapped, which leaves the checksums
// valid. Unlike a proxy, this also delays TCP's own handshake, and unlike netem, it is part of nearly every kernel.
func startDelay(roundTrip time.Duration) error {
	tunnel, err := openTunnel()
	if err != nil {
		return fmt.Errorf("cannot create a TUN device: %w", err)
	}
	if err := runCommand("ip", "address", "add", tunnelHost, "peer", distantHost, "dev", "distant"); err != nil {
		return err
	}
	go reflectPackets(tunnel, roundTrip/2)
	return runCommand("ip", "link", "set", "distant", "up", "txqueuelen", fmt.Sprint(delayQueuePackets))
}

func openTunnel() (*os.File, error) {
	file, err := os.OpenFile("/dev/net/tun", os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	attach := exec.Command("python3", "-c", attachTunnel)
	attach.ExtraFiles, attach.Stderr = []*os.File{file}, os.Stderr
	if err := attach.Run(); err != nil {
		return nil, err
	}
	// The device can only be polled once it is attached, so Go's poller needs a new descriptor.
	descriptor, err := syscall.Dup(int(file.Fd()))
	if err != nil {
		return nil, err
	}
	if err := syscall.SetNonblock(descriptor, true); err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(descriptor), file.Name()), nil
}

func reflectPackets(tunnel io.ReadWriter, delay time.Duration) {
	type packet struct {
		due  time.Time
		data []byte
	}
	queue := make(chan packet, delayQueuePackets)
	go func() {
		for p := range queue {
			time.Sleep(time.Until(p.due))
			if _, err := tunnel.Write(p.data); err != nil {
				log.Fatal(err)
			}
		}
	}()
	buffer := make([]byte, 2*kib)
	for {
		size, err := tunnel.Read(buffer)
		if err != nil {
			log.Fatal(err)
		}
		if isIPv4 := buffer[0]>>4 == 4; isIPv4 {
			source, destination := buffer[12:16], buffer[16:20]
			queue <- packet{time.Now().Add(delay), slices.Concat(buffer[:12], destination, source, buffer[20:size])}
		}
	}
}
