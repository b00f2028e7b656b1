// This program calls the manual's storeInvoice, which TestManualsFencedWrite appends to a copy of this file.
package main

import (
	"context"
	"database/sql"
	"log"
	"time"

	_ "github.com/lib/pq"
	"holdfast.example/holdfast"
)

func main() {
	locks, err := holdfast.New(holdfast.WithTimeout(time.Minute))
	if err != nil {
		log.Fatal(err)
	}
	db, err := sql.Open("postgres", "")
	if err != nil {
		log.Fatal(err)
	}
	if err := storeInvoice(context.Background(), locks, db, 1); err != nil {
		log.Fatal(err)
	}
}
