// mbedtls HOST CA: verifies the server on file descriptor 3, sends its standard input, and prints the first answer.
#include <mbedtls/ctr_drbg.h>
#include <mbedtls/entropy.h>
#include <mbedtls/net_sockets.h>
#include <mbedtls/ssl.h>
#include <stdio.h>

int main(int argc, char **argv) {
	unsigned char b[256];
	mbedtls_net_context server = {.fd = 3};
	mbedtls_entropy_context entropy;
	mbedtls_ctr_drbg_context random;
	mbedtls_x509_crt authority;
	mbedtls_ssl_config config;
	mbedtls_ssl_context client;
	int n;

	mbedtls_net_set_block(&server);
	mbedtls_entropy_init(&entropy);
	mbedtls_ctr_drbg_init(&random);
	mbedtls_ctr_drbg_seed(&random, mbedtls_entropy_func, &entropy, NULL, 0);
	mbedtls_x509_crt_init(&authority);
	mbedtls_ssl_config_init(&config);
	mbedtls_ssl_config_defaults(&config, MBEDTLS_SSL_IS_CLIENT, MBEDTLS_SSL_TRANSPORT_STREAM, MBEDTLS_SSL_PRESET_DEFAULT);
	mbedtls_ssl_conf_rng(&config, mbedtls_ctr_drbg_random, &random);
	mbedtls_ssl_conf_ca_chain(&config, &authority, NULL);
	mbedtls_ssl_init(&client);
	mbedtls_ssl_setup(&client, &config);
	mbedtls_ssl_set_hostname(&client, argv[1]);
	mbedtls_ssl_set_bio(&client, &server, mbedtls_net_send, mbedtls_net_recv, NULL);

	if ((n = mbedtls_x509_crt_parse_file(&authority, argv[2])) != 0 || (n = mbedtls_ssl_handshake(&client)) != 0 ||
		(n = mbedtls_ssl_write(&client, b, fread(b, 1, sizeof b, stdin))) < 0 || (n = mbedtls_ssl_read(&client, b, sizeof b)) < 0) {
		fprintf(stderr, "mbedTLS error -%#x\n", -n);
		return 1;
	}
	fwrite(b, 1, n, stdout);
	return 0;
}
