// Drives Go's lock libraries. tests/redis/libraries/drivers.py has the protocol.
package main

import (
	"bufio"
	"fmt"
	"log"
	"os"
	"strings"
	"time"
)

const master = "mymaster"

type settings struct {
	hasSentinels bool
	addresses    []string
	name         string
	ttl, timeout time.Duration
}

type steps map[string]func() (bool, error)

var variants = map[string]func(settings) steps{
	"redigo":      openRedigo,
	"redislock":   openRedislock,
	"redsync":     openRedsync,
	"rueidislock": openRueidislock,
}

func main() {
	lock := variants[os.Args[1]](settings{
		hasSentinels: os.Args[2] == "sentinels",
		addresses:    strings.Split(os.Args[3], ","),
		name:         os.Args[4],
		ttl:          must(time.ParseDuration(os.Args[5] + "s")),
		timeout:      must(time.ParseDuration(os.Args[6] + "s")),
	})
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		if done, err := lock[lines.Text()](); err != nil {
			fmt.Printf("%q\n", err)
		} else {
			fmt.Println(done)
		}
	}
}

// outcome tells a refusal from a failure. Most libraries report both as errors.
func outcome(err error, isRefusal bool) (bool, error) {
	if isRefusal {
		return false, nil
	}
	return err == nil, err
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
