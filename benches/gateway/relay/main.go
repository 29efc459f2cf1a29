// A relay by server name as one writes it in Go: two copies for each stream, which the runtime splices.
// It stands in for the reference's gateway.
//
// Usage: relay LISTEN NAME BACKEND
package main

import (
	"context"
	"encoding/binary"
	"io"
	"log"
	"net"
	"os"
	"strings"
	"syscall"
	"time"
)

const tcpUserTimeout = 18 // TCP_USER_TIMEOUT, which package syscall lacks

func userTimeout(_, _ string, socket syscall.RawConn) error {
	return socket.Control(func(fd uintptr) { syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, tcpUserTimeout, 20000) })
}

func main() {
	if len(os.Args) != 4 {
		log.Fatal("usage: relay LISTEN NAME BACKEND")
	}
	config := net.ListenConfig{KeepAlive: 30 * time.Second, Control: userTimeout}
	listener, err := config.Listen(context.Background(), "tcp", os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	for {
		client, err := listener.Accept()
		if err != nil {
			time.Sleep(20 * time.Millisecond)
			continue
		}
		go serve(client.(*net.TCPConn), os.Args[2], os.Args[3])
	}
}

func serve(client *net.TCPConn, name, backend string) {
	defer client.Close()
	client.SetReadDeadline(time.Now().Add(10 * time.Second))
	hello, err := record(client)
	if err != nil || !strings.EqualFold(serverName(hello), name) {
		return
	}
	client.SetReadDeadline(time.Time{})
	dialer := net.Dialer{Timeout: 10 * time.Second, KeepAlive: 30 * time.Second, Control: userTimeout}
	daemon, err := dialer.Dial("tcp", backend)
	if err != nil {
		return
	}
	defer daemon.Close()
	if _, err := daemon.Write(hello); err != nil {
		return
	}
	done := make(chan struct{})
	go func() {
		carry(daemon.(*net.TCPConn), client)
		close(done)
	}()
	carry(client, daemon.(*net.TCPConn))
	<-done
}

// carry copies one direction, passes its end on, and leaves the other direction 60 s.
func carry(to, from *net.TCPConn) {
	io.Copy(to, from)
	to.CloseWrite()
	to.SetReadDeadline(time.Now().Add(60 * time.Second))
}

// record reads one TLS record with its header.
func record(from io.Reader) ([]byte, error) {
	header := make([]byte, 5)
	if _, err := io.ReadFull(from, header); err != nil {
		return nil, err
	}
	whole := append(header, make([]byte, binary.BigEndian.Uint16(header[3:]))...)
	_, err := io.ReadFull(from, whole[5:])
	return whole, err
}

// vector splits off a field that begins with its length in width bytes. Both are empty if it is cut short.
func vector(bytes []byte, width int) (field, rest []byte) {
	if len(bytes) < width {
		return nil, nil
	}
	end := 0
	for _, digit := range bytes[:width] {
		end = end<<8 | int(digit)
	}
	if end += width; len(bytes) < end {
		return nil, nil
	}
	return bytes[width:end], bytes[end:]
}

// serverName is empty if the record is no ClientHello with a name.
func serverName(hello []byte) string {
	const fixed = 5 + 4 + 2 + 32 // two headers, version, random
	if len(hello) < fixed || hello[0] != 22 || hello[5] != 1 {
		return ""
	}
	rest := hello[fixed:]
	for _, width := range []int{1, 2, 1} { // session id, suites, compression
		_, rest = vector(rest, width)
	}
	for rest, _ = vector(rest, 2); len(rest) >= 4; {
		kind := binary.BigEndian.Uint16(rest)
		var body []byte
		body, rest = vector(rest[2:], 2)
		if names, _ := vector(body, 2); kind == 0 && len(names) > 0 {
			name, _ := vector(names[1:], 2)
			return string(name)
		}
	}
	return ""
}
