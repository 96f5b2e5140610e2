/*
 * control_format.c - the bytes of a control command and of the control state.
 *
 * Each function below lists the fields of a struct once, for both directions.  Integers are little-endian.
 */
#include "base/bytes.h"
#include "base/crc32c.h"
#include "physical/rules/control.h"
#include "paxos/formation.h"

#define FORMAT_VERSION 1
/* The state of a paused cluster has the same fields.  Its version keeps release 0.7.0 from taking it for that of a running one. */
#define PAUSED_VERSION 2
#define MAGIC UINT64_C(0x4c5254434b565850) /* "PXVKCTRL" */

typedef struct Codec
{
	const uint8_t *input; /* NULL when encoding */
	uint8_t *output;
	uint32_t length;
	uint32_t at;
	bool is_bad;
} Codec;

/* ---------------------------------------------------------------- fields */

static void code_bytes(Codec *codec, void *bytes, uint32_t length)
{
	codec->is_bad |= length > codec->length - codec->at;
	if (codec->is_bad)
		return;
	if (codec->input != NULL)
		memcpy(bytes, codec->input + codec->at, length);
	else
		memcpy(codec->output + codec->at, bytes, length);
	codec->at += length;
}

static void code_u64(Codec *codec, uint64_t *value)
{
	uint8_t bytes[8];

	put_u64(bytes, *value);
	code_bytes(codec, bytes, sizeof(bytes));
	*value = get_u64(bytes);
}

static void code_u32(Codec *codec, uint32_t *value)
{
	uint8_t bytes[4];

	put_u32(bytes, *value);
	code_bytes(codec, bytes, sizeof(bytes));
	*value = get_u32(bytes);
}

static void code_bool(Codec *codec, bool *value)
{
	uint8_t byte = *value;

	code_bytes(codec, &byte, 1);
	*value = byte != 0;
}

static void code_constant(Codec *codec, uint64_t constant)
{
	uint64_t value = constant;

	code_u64(codec, &value);
	codec->is_bad |= value != constant;
}

/* The bytes follow their length. */
static void code_string(Codec *codec, void *bytes, uint32_t *length, uint32_t limit)
{
	code_u32(codec, length);
	codec->is_bad |= *length > limit;
	code_bytes(codec, bytes, *length);
}

/* ---------------------------------------------------------------- structs */

static void code_position(Codec *codec, struct wal_position *position)
{
	code_u32(codec, &position->timeline);
	code_u64(codec, &position->lsn);
}

static void code_report(Codec *codec, struct control_report *report)
{
	uint32_t length = (uint32_t) strlen(report->address);

	code_u64(codec, &report->term);
	code_u64(codec, &report->life);
	code_u32(codec, &report->flags);
	code_u64(codec, &report->system_id);
	code_position(codec, &report->position);
	code_u64(codec, &report->keep_lsn);
	code_string(codec, report->address, &length, PAXOS_ADDRESS_MAX);
}

static void code_renewal(Codec *codec, struct control_renewal *renewal)
{
	code_u64(codec, &renewal->sent_ms);
	code_u32(codec, &renewal->timeout_ms);
	code_u64(codec, &renewal->generation);
	code_u64(codec, &renewal->durable_slot);
	code_u64(codec, &renewal->archived_lsn);
}

static void code_transfer(Codec *codec, struct control_transfer *transfer)
{
	code_u32(codec, &transfer->successor);
	code_u32(codec, &transfer->cause);
}

static void code_command(Codec *codec, struct control_command *command)
{
	code_constant(codec, FORMAT_VERSION);
	code_u32(codec, &command->kind);
	code_report(codec, &command->report);
	code_renewal(codec, &command->renewal);
	code_u64(codec, &command->slot);
	code_u64(codec, &command->epoch);
	code_u64(codec, &command->generation);
	code_u32(codec, &command->voters);
	code_transfer(codec, &command->transfer);
	codec->is_bad |= command->kind < CONTROL_REPORT || command->kind > CONTROL_RESUME;
}

static void code_config(Codec *codec, struct paxos_config *config)
{
	uint8_t bytes[CONFIG_BYTES_MAX];
	uint32_t length = codec->input == NULL ? config_encode(config, bytes, sizeof(bytes)) : 0;

	code_string(codec, bytes, &length, sizeof(bytes));
	if (codec->input != NULL && !codec->is_bad)
		codec->is_bad = !config_decode(config, bytes, length);
}

static void code_voters(Codec *codec, struct voter_set *set)
{
	code_u32(codec, &set->places);
	code_u32(codec, &set->size);
	codec->is_bad |= set->size == 0;
}

static void code_control(Codec *codec, struct control *control)
{
	uint64_t version = control->is_paused ? PAUSED_VERSION : FORMAT_VERSION;

	code_constant(codec, MAGIC);
	code_u64(codec, &version);
	control->is_paused = version == PAUSED_VERSION;
	codec->is_bad |= !control->is_paused && version != FORMAT_VERSION;
	code_u64(codec, &control->slot);
	code_config(codec, &control->config);
	for (uint32_t i = 0; !codec->is_bad && i < control->config.n_members; i++)
	{
		code_u64(codec, &control->nodes[i].session);
		code_u64(codec, &control->nodes[i].number);
		code_report(codec, &control->nodes[i].report);
		code_u64(codec, &control->nodes[i].voted_term);
		code_position(codec, &control->nodes[i].floor);
	}
	code_u64(codec, &control->system_id);
	code_u64(codec, &control->term);
	code_u32(codec, &control->primary_id);
	code_u64(codec, &control->primary_life);
	code_u32(codec, &control->former_id);
	code_position(codec, &control->fork);
	code_bool(codec, &control->is_established);
	code_bool(codec, &control->is_pinned);
	code_u64(codec, &control->renewal_slot);
	code_renewal(codec, &control->renewal);
	code_u64(codec, &control->durable_slot);
	code_u64(codec, &control->archived_lsn);
	code_voters(codec, &control->voters);
	code_voters(codec, &control->next_voters);
	code_u64(codec, &control->generation);
	code_transfer(codec, &control->transfer);
	code_u64(codec, &control->transfer_slot);
	code_u32(codec, &control->requester_id);
	code_constant(codec, crc32c(0, codec->input != NULL ? codec->input : codec->output, codec->at));
}

/* ---------------------------------------------------------------- entry points */

uint32_t control_command_encode(const struct control_command *command,
								uint8_t bytes[CONTROL_COMMAND_BYTES_MAX])
{
	Codec codec = {.output = bytes, .length = CONTROL_COMMAND_BYTES_MAX};
	struct control_command copy = *command;

	code_command(&codec, &copy);
	CONTROL_ASSERT(!codec.is_bad);
	return codec.at;
}

bool control_command_decode(struct control_command *command, const uint8_t *bytes, uint32_t length)
{
	Codec codec = {.input = bytes, .length = length};

	memset(command, 0, sizeof(*command));
	code_command(&codec, command);
	return !codec.is_bad && codec.at == length;
}

uint32_t control_encode(const struct control *control, uint8_t bytes[CONTROL_BYTES_MAX])
{
	Codec codec = {.output = bytes, .length = CONTROL_BYTES_MAX};
	struct control copy = *control;

	code_control(&codec, &copy);
	CONTROL_ASSERT(!codec.is_bad);
	return codec.at;
}

bool control_decode(struct control *control, const uint8_t *bytes, uint32_t length)
{
	Codec codec = {.input = bytes, .length = length};

	memset(control, 0, sizeof(*control));
	code_control(&codec, control);
	return !codec.is_bad && codec.at == length;
}
