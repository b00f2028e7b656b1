// Drives a home-made lock over redigo. Driver in tests/redis/libraries.py has the protocol.
package main

import (
	"bufio"
	"crypto/rand"
	"fmt"
	"log"
	"os"

	"github.com/gomodule/redigo/redis"
)

var ifOwned = redis.NewScript(1, `
if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
return redis.call(ARGV[2], KEYS[1], unpack(ARGV, 3))`)

func main() {
	address, name, ttl, token := os.Args[2], os.Args[3], os.Args[4], rand.Text()
	connection, err := redis.Dial("tcp", address, redis.DialClientName("redigo"))
	if err != nil {
		log.Fatal(err)
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var done bool
		switch lines.Text() {
		case "take":
			var reply any
			reply, err = connection.Do("SET", name, token, "NX", "EX", ttl)
			done = reply == "OK"
		case "extend":
			done, err = redis.Bool(ifOwned.Do(connection, name, token, "EXPIRE", ttl))
		case "release":
			done, err = redis.Bool(ifOwned.Do(connection, name, token, "DEL"))
		}
		if err != nil {
			fmt.Println(err)
		} else {
			fmt.Println(done)
		}
	}
}
