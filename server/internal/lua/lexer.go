package lua

import (
	"fmt"
	"strings"
)

// token is a token type: either a single character or one of the constants below.
type token int

const (
	tokenAnd token = iota + 257
	tokenBreak
	tokenDo
	tokenElse
	tokenElseif
	tokenEnd
	tokenFalse
	tokenFor
	tokenFunction
	tokenIf
	tokenIn
	tokenLocal
	tokenNil
	tokenNot
	tokenOr
	tokenRepeat
	tokenReturn
	tokenThen
	tokenTrue
	tokenUntil
	tokenWhile
	tokenConcat
	tokenDots
	tokenEqual
	tokenGreaterEqual
	tokenLessEqual
	tokenNotEqual
	tokenNumber
	tokenName
	tokenString
	tokenEOF
)

var tokenTexts = [...]string{
	"and", "break", "do", "else", "elseif", "end", "false", "for", "function", "if", "in", "local", "nil", "not", "or",
	"repeat", "return", "then", "true", "until", "while", "..", "...", "==", ">=", "<=", "~=", "<number>", "<name>",
	"<string>", "<eof>",
}

var keywords = func() map[string]token {
	words := make(map[string]token)
	for t := tokenAnd; t <= tokenWhile; t++ {
		words[t.text()] = t
	}
	return words
}()

// text returns the name of a token type for error messages.
func (t token) text() string {
	switch {
	case t >= tokenAnd:
		return tokenTexts[t-tokenAnd]
	case t < ' ' || t == 0x7f:
		return fmt.Sprintf("char(%d)", int(t))
	}
	return string([]byte{byte(t)})
}

// lexeme is a token with its value.
type lexeme struct {
	token  token
	text   string // for a name or a string
	number float64
}

// end is returned by lexer.current at the end of the source.
const end = -1

// lexer splits source code into tokens. It reports errors by panicking with a syntaxError, which
// Compile recovers.
type lexer struct {
	source   []byte
	at       int // offset of the current byte
	chunk    string
	line     int // line of the current byte
	lastLine int // line of the previous token
	tok      lexeme
	ahead    lexeme // lookahead; valid if its token is not 0
	raw      []byte // text of the last token read, for error messages
}

type syntaxError string

func (l *lexer) current() int {
	if l.at < len(l.source) {
		return int(l.source[l.at])
	}
	return end
}

// advance moves to the next token.
func (l *lexer) advance() {
	l.lastLine = l.line
	if l.ahead.token != 0 {
		l.tok, l.ahead = l.ahead, lexeme{}
		return
	}
	l.tok = l.read()
}

// peek returns the type of the token after the current one.
func (l *lexer) peek() token {
	if l.ahead.token == 0 {
		l.ahead = l.read()
	}
	return l.ahead.token
}

// fail aborts the compilation with a message for the current line.
func (l *lexer) fail(text string) {
	panic(syntaxError(fmt.Sprintf("%s:%d: %s", l.chunk, l.line, text)))
}

// failNear is like fail, but also names the offending token.
func (l *lexer) failNear(text string, near token) {
	if near == 0 { // a zero byte
		l.fail(text)
	}
	excerpt := near.text()
	switch near {
	case tokenNumber, tokenName, tokenString:
		excerpt, _, _ = strings.Cut(string(l.raw), "\x00")
	}
	l.fail(text + " near '" + excerpt + "'")
}

func (l *lexer) keep() {
	l.raw = append(l.raw, l.source[l.at])
	l.at++
}

// accept consumes the current byte if it is in set.
func (l *lexer) accept(set string) bool {
	if c := l.current(); c == end || strings.IndexByte(set, byte(c)) < 0 {
		return false
	}
	l.keep()
	return true
}

// newLine skips a line ending: \n, \r, \r\n or \n\r.
func (l *lexer) newLine() {
	first := l.source[l.at]
	l.at++
	if c := l.current(); (c == '\n' || c == '\r') && c != int(first) {
		l.at++
	}
	l.line++
}

// read returns the next token.
func (l *lexer) read() lexeme {
	l.raw = l.raw[:0]
	for {
		c := l.current()
		switch c {
		case end:
			return lexeme{token: tokenEOF}
		case '\n', '\r':
			l.newLine()
			continue
		case ' ', '\t', '\v', '\f':
			l.at++
			continue
		case '-':
			l.at++
			if l.current() != '-' {
				return lexeme{token: '-'}
			}
			l.at++
			l.comment()
			continue
		case '[':
			level, ok := l.longBracket()
			if ok {
				return lexeme{token: tokenString, text: l.longString(level, tokenString)}
			} else if level > 0 {
				l.failNear("invalid long string delimiter", tokenString)
			}
			return lexeme{token: '['}
		case '=', '<', '>', '~':
			return lexeme{token: l.comparison(token(c))}
		case '"', '\'':
			return lexeme{token: tokenString, text: l.quoted(c)}
		case '.':
			return l.dots()
		}
		if isDigit(byte(c)) {
			return l.numeral()
		}
		if isNameStart(c) {
			return l.name()
		}
		l.at++
		return lexeme{token: token(c)}
	}
}

func isNameStart(c int) bool { return c == '_' || 'a' <= c|0x20 && c|0x20 <= 'z' }

func isNamePart(c int) bool { return isNameStart(c) || '0' <= c && c <= '9' }

func (l *lexer) name() lexeme {
	start := l.at
	for isNamePart(l.current()) {
		l.at++
	}
	l.raw = append(l.raw, l.source[start:l.at]...)
	if word, ok := keywords[string(l.raw)]; ok {
		return lexeme{token: word}
	}
	return lexeme{token: tokenName, text: string(l.raw)}
}

func (l *lexer) comparison(c token) token {
	l.at++
	if l.current() != '=' {
		return c
	}
	l.at++
	switch c {
	case '=':
		return tokenEqual
	case '<':
		return tokenLessEqual
	case '>':
		return tokenGreaterEqual
	}
	return tokenNotEqual
}

func (l *lexer) dots() lexeme {
	l.keep()
	if l.accept(".") {
		if l.accept(".") {
			return lexeme{token: tokenDots}
		}
		return lexeme{token: tokenConcat}
	}
	if c := l.current(); c == end || !isDigit(byte(c)) {
		return lexeme{token: '.'}
	}
	return l.numeral()
}

// numeral reads a number, including any name characters that follow it: "3x" is a malformed number.
func (l *lexer) numeral() lexeme {
	for c := l.current(); c == '.' || '0' <= c && c <= '9'; c = l.current() {
		l.keep()
	}
	if l.accept("Ee") {
		l.accept("+-")
	}
	for isNamePart(l.current()) {
		l.keep()
	}
	f, ok := ParseNumber(string(l.raw))
	if !ok {
		l.failNear("malformed number", tokenNumber)
	}
	return lexeme{token: tokenNumber, number: f}
}

// comment skips a comment whose "--" has been consumed.
func (l *lexer) comment() {
	if l.current() == '[' {
		level, ok := l.longBracket()
		l.raw = l.raw[:0]
		if ok {
			l.longString(level, 0)
			l.raw = l.raw[:0]
			return
		}
	}
	for c := l.current(); c != end && c != '\n' && c != '\r'; c = l.current() {
		l.at++
	}
}

// longBracket reads "[==[" or "]==]" up to its second bracket, and returns the number of "=".
func (l *lexer) longBracket() (level int, ok bool) {
	bracket := l.current()
	l.keep()
	for l.current() == '=' {
		l.keep()
		level++
	}
	return level, l.current() == bracket
}

// longString reads up to the closing bracket of a level. The kind is 0 for a comment.
func (l *lexer) longString(level int, kind token) string {
	l.keep()
	if c := l.current(); c == '\n' || c == '\r' {
		l.newLine()
	}
	for {
		switch c := l.current(); c {
		case end:
			message := "unfinished long string"
			if kind == 0 {
				message = "unfinished long comment"
			}
			l.failNear(message, tokenEOF)
		case '[':
			if n, ok := l.longBracket(); ok && n == level {
				l.keep()
				if level == 0 {
					l.failNear("nesting of [[...]] is deprecated", '[')
				}
			}
		case ']':
			if n, ok := l.longBracket(); ok && n == level {
				l.keep()
				if kind == 0 {
					return ""
				}
				return string(l.raw[level+2 : len(l.raw)-level-2])
			}
		case '\n', '\r':
			l.newLine()
			l.raw = append(l.raw, '\n')
		default:
			l.keep()
		}
		if kind == 0 {
			l.raw = l.raw[:0]
		}
	}
}

// escapes maps the letter of an escape sequence to its character.
var escapes = map[int]byte{'a': '\a', 'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t', 'v': '\v'}

func (l *lexer) quoted(quote int) string {
	l.keep()
	for l.current() != quote {
		switch l.current() {
		case end:
			l.failNear("unfinished string", tokenEOF)
		case '\n', '\r':
			l.failNear("unfinished string", tokenString)
		case '\\':
			l.at++
			l.escape()
		default:
			l.keep()
		}
	}
	l.keep()
	return string(l.raw[1 : len(l.raw)-1])
}

// escape reads the escape sequence after a backslash.
func (l *lexer) escape() {
	c := l.current()
	if c == end {
		return // the caller reports the unfinished string
	}
	if c == '\n' || c == '\r' {
		l.newLine()
		l.raw = append(l.raw, '\n')
		return
	}
	if !isDigit(byte(c)) {
		if by, ok := escapes[c]; ok {
			l.raw = append(l.raw, by)
			l.at++
			return
		}
		l.keep()
		return
	}
	value := 0
	for range 3 {
		if c := l.current(); '0' <= c && c <= '9' {
			value = 10*value + c - '0'
			l.at++
		}
	}
	if value > 255 {
		l.failNear("escape sequence too large", tokenString)
	}
	l.raw = append(l.raw, byte(value))
}
