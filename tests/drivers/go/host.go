// Package tests checks what is specific to the Go driver. tests/drivers/test_go runs it under `domctl dev`.
//
// This file has the parts that need cgo, which test files cannot use.
package tests

// #cgo pkg-config: libcrypto
// #include <malloc.h>
// #include <stdlib.h>
// #include <openssl/evp.h>
import "C"

import "unsafe"

// mallocBytes returns the C heap in use.
func mallocBytes() int {
	info := C.mallinfo2()
	return int(info.uordblks + info.hblkhd)
}

// disableHostOpenSSL leaves the program's own OpenSSL without algorithms, and reports whether that worked.
func disableHostOpenSSL() bool {
	query, digest := C.CString("provider=none"), C.CString("SHA256")
	defer C.free(unsafe.Pointer(query))
	defer C.free(unsafe.Pointer(digest))
	return C.EVP_set_default_properties(nil, query) == 1 && C.EVP_MD_fetch(nil, digest, nil) == nil
}
