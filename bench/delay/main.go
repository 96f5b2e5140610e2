// A TCP proxy that stands in for a long link, the same way for every system that bench/compare measures.
//
//	delay FILE PORT...
//
// It forwards each port of 127.0.0.2 to the same port of 127.0.0.1.  FILE holds the round-trip time in milliseconds, and is read
// again at SIGHUP.  Bandwidth is not limited.
package main

import (
	"log"
	"net"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

var oneWay atomic.Int64

type packet struct {
	bytes []byte
	due   time.Time
}

func readDelay(file string) {
	text, err := os.ReadFile(file)
	if err != nil {
		log.Fatal(err)
	}
	ms, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		log.Fatal(err)
	}
	oneWay.Store(int64(time.Duration(ms) * time.Millisecond / 2))
}

// Go's timers would round half a millisecond up to a whole one.
func sleepUntil(due time.Time) {
	for left := time.Until(due); left > 0; left = time.Until(due) {
		wait := syscall.NsecToTimespec(int64(left))
		_ = syscall.Nanosleep(&wait, nil)
	}
}

func deliver(to net.Conn, packets <-chan packet) {
	defer to.Close()
	for p := range packets {
		sleepUntil(p.due)
		_, _ = to.Write(p.bytes) // the reader of this connection notices a failure too
	}
}

func forward(from, to net.Conn) {
	packets := make(chan packet, 4096)
	defer close(packets)
	go deliver(to, packets)
	buffer := make([]byte, 64<<10)
	for {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		packets <- packet{append([]byte(nil), buffer[:n]...), time.Now().Add(time.Duration(oneWay.Load()))}
	}
}

func serve(listener net.Listener, port string) {
	for {
		near, err := listener.Accept()
		if err != nil {
			log.Fatal(err)
		}
		far, err := net.Dial("tcp", "127.0.0.1:"+port)
		if err != nil {
			near.Close()
			continue
		}
		go forward(near, far)
		go forward(far, near)
	}
}

func main() {
	if len(os.Args) < 3 {
		log.Fatal("usage: delay FILE PORT...")
	}
	reloads := make(chan os.Signal, 1)
	signal.Notify(reloads, syscall.SIGHUP)
	readDelay(os.Args[1])
	for _, port := range os.Args[2:] {
		listener, err := net.Listen("tcp", "127.0.0.2:"+port)
		if err != nil {
			log.Fatal(err)
		}
		go serve(listener, port)
	}
	for range reloads {
		readDelay(os.Args[1])
	}
}
