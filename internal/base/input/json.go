package input

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// DecodeJSON is like Decode, for a JSON request. It rejects text in which package encoding/json would replace a character
// with U+FFFD, because two different names or owners would then become the same.
func DecodeJSON(body []byte) (string, error) {
	text := Decode(body)
	if !utf8.ValidString(text) {
		return "", errors.New("the request is not valid UTF-8, want JSON in UTF-8")
	}
	units := utf16Units(body)
	for i := 0; i < len(units); i++ {
		switch r := rune(units[i]); {
		case !utf16.IsSurrogate(r):
		case i+1 < len(units) && isSurrogatePair(r, rune(units[i+1])):
			i++
		default:
			return "", halfPairError(r)
		}
	}
	return text, checkEscapes(text)
}

// checkEscapes returns an error if an escape in the JSON text is half of a surrogate pair.
func checkEscapes(text string) error {
	const escapeLen = len(`\ud83d`)
	for {
		i := strings.IndexByte(text, '\\')
		if i < 0 {
			return nil
		}
		text = text[i:]
		switch r := escapedUnit(text); {
		case !utf16.IsSurrogate(r):
			text = text[min(2, len(text)):] // the escaped character may be a backslash
		case isSurrogatePair(r, escapedUnit(text[escapeLen:])):
			text = text[2*escapeLen:]
		default:
			return halfPairError(r)
		}
	}
}

// escapedUnit returns the value of the \u escape at the start of text, or 0 if there is none.
func escapedUnit(text string) rune {
	digits, ok := strings.CutPrefix(text, `\u`)
	if !ok || len(digits) < 4 {
		return 0
	}
	unit, _ := strconv.ParseUint(digits[:4], 16, 16) // the JSON decoder reports invalid digits
	return rune(unit)
}

func isSurrogatePair(high, low rune) bool {
	return utf16.DecodeRune(high, low) != unicode.ReplacementChar
}

func halfPairError(half rune) error {
	return fmt.Errorf(`a string contains \u%04x, which is half of a surrogate pair, want whole characters such as \ud83d\ude00: `+
		"check whether the string was cut off", half)
}
