package holdfast

import (
	"bufio"
	"bytes"
	"encoding/pem"
	"net/url"
	"strconv"
	"strings"
	"testing"
)

func FuzzPEMBlockIsFoundOrRefusedButNeverDropped(f *testing.F) {
	f.Add([]byte("der"), "\ufeff# text\r\n", "")
	f.Add([]byte{}, "-----BEGIN CERTIFICATE-----", "-----END X-----")
	f.Fuzz(func(t *testing.T, der []byte, before, after string) {
		block := bytes.TrimSpace(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
		blocks, err := parsePEM([]byte(before+" "+string(block)+after), "CERTIFICATE")
		for _, found := range blocks {
			if bytes.Equal(found, der) {
				return
			}
		}
		if err == nil {
			t.Fatal("the block was dropped")
		}
	})
}

func FuzzEventStreamContinuesOnlyAfterWholeEvents(f *testing.F) {
	f.Add(":\nid: 4\n\nid: 5\r\ndata: {\"event\":\"acquired\",\r\ndata: \"seq\":5}\r\n\r\n", uint64(6))
	f.Fuzz(func(t *testing.T, text string, cutID uint64) {
		cut := strconv.FormatUint(cutID, 10)
		lines := bufio.NewScanner(strings.NewReader(text + "\n\nid: " + cut + "\ndata: {\"event\":\"released\"}\n"))
		w := &Watcher{query: url.Values{}, stream: &stream{lines: lines, hangUp: func() {}}}
		for _, err := w.read(); err == nil; _, err = w.read() {
			continue
		}
		if w.query.Get("since") == cut && !strings.Contains(text, cut) {
			t.Fatal("the watcher would skip an event that was cut off")
		}
	})
}
