// A TLS client with the buffers of a microcontroller, for records of 1 KiB. File descriptor 3 is its connection.
// It sends its standard input, and copies as many bytes of the answer as its argument says to its standard output.
// With a host and the DER file of an authority as further arguments, it verifies the server.
#include <bearssl.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static int receive(void *unused, unsigned char *b, size_t n) {
	ssize_t got = read(3, b, n);
	return got > 0 ? got : -1;
}

static int transmit(void *unused, const unsigned char *b, size_t n) { return write(3, b, n); }

// The chain is parsed as usual, but needs no known authority.
static unsigned trust(const br_x509_class **x) {
	unsigned err = br_x509_minimal_vtable.end_chain(x);
	return err == BR_ERR_X509_NOT_TRUSTED ? 0 : err;
}

static void append(void *to, const void *b, size_t n) {
	br_x500_name *name = to;
	memcpy(name->data + name->len, b, n);
	name->len += n;
}

static br_x509_trust_anchor *authority(const char *file) {
	static unsigned char der[4096], name[sizeof der];
	static br_x509_decoder_context decoder;
	static br_x509_trust_anchor anchor = {.dn = {name, 0}, .flags = BR_X509_TA_CA};

	br_x509_decoder_init(&decoder, append, &anchor.dn);
	br_x509_decoder_push(&decoder, der, fread(der, 1, sizeof der, fopen(file, "rb")));
	anchor.pkey = *br_x509_decoder_get_pkey(&decoder);
	return &anchor;
}

int main(int argc, char **argv) {
	static unsigned char in[1024 + 325], out[1024 + 85], b[256]; // 325 and 85 are BearSSL's overheads
	br_ssl_client_context client;
	br_x509_minimal_context chain;
	br_x509_class trusting = br_x509_minimal_vtable;
	br_sslio_context io;

	fcntl(3, F_SETFL, 0); // blocking
	br_ssl_client_init_full(&client, &chain, argc > 3 ? authority(argv[3]) : NULL, argc > 3);
	br_ssl_engine_set_buffers_bidi(&client.eng, in, sizeof in, out, sizeof out);
	if (argc <= 3) {
		trusting.end_chain = trust;
		chain.vtable = &trusting;
	}
	br_ssl_client_reset(&client, argv[2], 0);
	br_sslio_init(&io, &client.eng, receive, NULL, transmit, NULL);

	for (size_t n; (n = fread(b, 1, sizeof b, stdin)) > 0;) {
		br_sslio_write_all(&io, b, n);
	}
	br_sslio_flush(&io);
	for (int left = atoi(argv[1]), n; left > 0; left -= n) {
		if ((n = br_sslio_read(&io, b, sizeof b)) < 0) {
			fprintf(stderr, "BearSSL error %d with %d bytes left\n", br_ssl_engine_last_error(&client.eng), left);
			return 1;
		}
		fwrite(b, 1, n, stdout);
	}
	return 0;
}
