package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"
)

// These addresses exist only in a case's network namespace.
const (
	localHost   = "127.0.0.1"
	silentHost  = "127.0.0.2" // The source address of the clients that will lose their network.
	tunnelHost  = "192.0.2.1"
	distantHost = "192.0.2.2" // The nodes' address behind the delay.
)

var (
	localDialer  = &net.Dialer{Timeout: stepTimeout, KeepAlive: -1}
	silentDialer = &net.Dialer{Timeout: stepTimeout, KeepAlive: -1, LocalAddr: &net.TCPAddr{IP: net.ParseIP(silentHost)}}
)

func isolateNetwork(attributes *syscall.SysProcAttr) {
	attributes.Cloneflags = syscall.CLONE_NEWNET
	if os.Geteuid() != 0 {
		attributes.Cloneflags |= syscall.CLONE_NEWUSER
		attributes.UidMappings = []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}}
		attributes.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}}
	}
}

// configureLoopback sets Ethernet's MTU, because the default of 64 KiB gives each socket a send buffer of megabytes, which
// would hide a node's own buffering. It also keeps the clients, which share one address, from running out of ports.
func configureLoopback() error {
	return errors.Join(
		runCommand("ip", "link", "set", "lo", "up", "mtu", "1500"),
		os.WriteFile("/proc/sys/net/ipv4/ip_local_port_range", []byte("10000 65535"), 0),
		os.WriteFile("/proc/sys/net/ipv4/tcp_max_tw_buckets", []byte("1000"), 0),
	)
}

// dropSilentPackets cuts off the connections of silentDialer. Packets are dropped on arrival, so the sender gets no error.
func dropSilentPackets() error {
	return runCommand("nft", fmt.Sprintf(`add table ip bench
add chain ip bench input { type filter hook input priority 0; }
add rule ip bench input ip saddr %[1]s drop
add rule ip bench input ip daddr %[1]s drop`, silentHost))
}
