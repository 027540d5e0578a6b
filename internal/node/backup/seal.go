package backup

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"errors"
	"fmt"
)

// A sealed copy consists of the format version, the number of keys, a random content key encrypted with each of them,
// and the content encrypted with the content key. During a rotation, either secret can therefore open it. Everything
// is encrypted with AES-256-GCM, and bound to the service's origin.
const (
	sealVersion    = 1
	sealHeaderSize = 2
	keySize        = 32
	gcmOverhead    = 28 // the nonce and the tag
	wrappedKeySize = keySize + gcmOverhead
)

func newAEAD(key [keySize]byte) cipher.AEAD {
	block, _ := aes.NewCipher(key[:])              // the key size is valid
	aead, _ := cipher.NewGCMWithRandomNonce(block) // the block is from package aes
	return aead
}

// seal encrypts content so that each of keys can decrypt it.
func seal(content []byte, keys [][keySize]byte, origin string) []byte {
	var contentKey [keySize]byte
	rand.Read(contentKey[:])
	sealed := []byte{sealVersion, byte(len(keys))}
	for _, key := range keys {
		sealed = newAEAD(key).Seal(sealed, nil, contentKey[:], []byte(origin))
	}
	return newAEAD(contentKey).Seal(sealed, nil, content, []byte(origin))
}

// unseal decrypts the result of seal with any of keys.
func unseal(sealed []byte, keys [][keySize]byte, origin string) ([]byte, error) {
	if len(sealed) < sealHeaderSize {
		return nil, errDamaged
	}
	if sealed[0] != sealVersion {
		return nil, fmt.Errorf("the copy has format %d, but this version of raftlease reads format %d", sealed[0], sealVersion)
	}
	start := sealHeaderSize + int(sealed[1])*wrappedKeySize
	if len(sealed) < start {
		return nil, errDamaged
	}
	for at := sealHeaderSize; at < start; at += wrappedKeySize {
		for _, key := range keys {
			contentKey, err := newAEAD(key).Open(nil, nil, sealed[at:at+wrappedKeySize], []byte(origin))
			if err != nil {
				continue
			}
			content, err := newAEAD([keySize]byte(contentKey)).Open(nil, nil, sealed[start:], []byte(origin))
			if err != nil {
				return nil, errDamaged
			}
			return content, nil
		}
	}
	return nil, errors.New("the copy was encrypted with a secret that this node does not have, or for another service")
}
