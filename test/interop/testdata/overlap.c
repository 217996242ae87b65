// overlap PORT USER PASSWORD FILTER...: subscribes with libmosquitto and MQTT 5, with one identifier for each filter.
// It prints "suback" for each, and the identifier and payload of each message.
#include <mosquitto.h>
#include <mqtt_protocol.h>
#include <stdio.h>
#include <stdlib.h>

static void on_subscribe(struct mosquitto *client, void *data, int id, int count, const int *granted) {
	puts("suback");
}

static void on_message(struct mosquitto *client, void *data, const struct mosquitto_message *message,
	const mosquitto_property *properties) {
	uint32_t id = 0;
	mosquitto_property_read_varint(properties, MQTT_PROP_SUBSCRIPTION_IDENTIFIER, &id, false);
	printf("message %u %s\n", id, (char *)message->payload);
}

int main(int argc, char **argv) {
	setlinebuf(stdout);
	mosquitto_lib_init();
	struct mosquitto *client = mosquitto_new(NULL, true, NULL);
	mosquitto_int_option(client, MOSQ_OPT_PROTOCOL_VERSION, MQTT_PROTOCOL_V5);
	mosquitto_username_pw_set(client, argv[2], argv[3]);
	mosquitto_subscribe_callback_set(client, on_subscribe);
	mosquitto_message_v5_callback_set(client, on_message);

	int code = mosquitto_connect(client, "127.0.0.1", atoi(argv[1]), 600);
	for (int i = 4; i < argc && code == MOSQ_ERR_SUCCESS; i++) {
		mosquitto_property *properties = NULL;
		mosquitto_property_add_varint(&properties, MQTT_PROP_SUBSCRIPTION_IDENTIFIER, i - 3);
		code = mosquitto_subscribe_v5(client, NULL, argv[i], 1, 0, properties);
		mosquitto_property_free_all(&properties);
	}
	while (code == MOSQ_ERR_SUCCESS)
		code = mosquitto_loop(client, -1, 1);
	fprintf(stderr, "%s\n", mosquitto_strerror(code));
	return 1;
}
