package domicile

// #include <stdlib.h>
// #include <domicile.h>
import "C"

import (
	"math"
	"strings"
	"time"
	"unsafe"
)

// An arena converts the arguments of one call. It copies them to C memory, because cgo forbids Go pointers inside the
// structs and arrays that the library takes. Only text and millis can fail, and they record that in err.
type arena struct {
	blocks []unsafe.Pointer
	err    error
}

func (a *arena) free() {
	for _, block := range a.blocks {
		C.free(block)
	}
}

func (a *arena) own(block unsafe.Pointer) unsafe.Pointer {
	a.blocks = append(a.blocks, block)
	return block
}

func (a *arena) key(key string) C.dom_bytes {
	return C.dom_bytes{data: a.own(unsafe.Pointer(C.CString(key))), size: C.size_t(len(key))}
}

func (a *arena) bytes(data []byte) C.dom_bytes {
	return C.dom_bytes{data: a.own(C.CBytes(data)), size: C.size_t(len(data))}
}

func (a *arena) text(name, text string) *C.char {
	if strings.IndexByte(text, 0) >= 0 {
		a.err = invalid("%s contains a NUL byte", name)
	}
	return (*C.char)(a.key(text).data)
}

// optionalText converts "" to NULL.
func (a *arena) optionalText(name, text string) *C.char {
	if text == "" {
		return nil
	}
	return a.text(name, text)
}

func (a *arena) millis(name string, d time.Duration) C.uint32_t {
	if d < 0 || d > math.MaxUint32*time.Millisecond {
		a.err = invalid("%s of %v is out of range: it must not be negative or exceed 49 days", name, d)
	}
	return C.uint32_t(ceilMillis(d))
}

// ceilMillis rounds up, because the library reads 0 as "use the default".
func ceilMillis(d time.Duration) int64 {
	if d%time.Millisecond > 0 {
		return d.Milliseconds() + 1
	}
	return d.Milliseconds()
}

// firstOf returns a slice as a C array.
func firstOf[T any](items []T) *T {
	if len(items) == 0 {
		return nil
	}
	return &items[0]
}

func goBytes(b C.dom_bytes) []byte { return C.GoBytes(b.data, C.int(b.size)) }

func goString(b C.dom_bytes) string { return C.GoStringN((*C.char)(b.data), C.int(b.size)) }

// clone copies data, and keeps nil distinct from empty.
func clone(data []byte) []byte { return append(data[:0:0], data...) }
