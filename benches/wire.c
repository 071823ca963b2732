/* A client of the MySQL protocol for wire.py. It prints one number.
 *
 * usage: wire PORT ROWS CLIENTS
 *   without clients: the seconds that all ROWS rows of the table `t` take
 *   with clients: the point queries a second that these get answered, each by a prepared statement
 */
#include <mysql.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

static int port;
static long rows;
static atomic_long answered;

static double now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec + time.tv_nsec / 1e9;
}

static void check(int holds, const char *what) {
    if (!holds) {
        fprintf(stderr, "%s\n", what);
        exit(1);
    }
}

static MYSQL *connected(void) {
    MYSQL *mysql = mysql_init(NULL);
    check(mysql_real_connect(mysql, "127.0.0.1", "root", "", "stoa", port, NULL, 0) != NULL, "no connection");
    return mysql;
}

static void *ask(void *number) {
    const char *sql = "SELECT id, amount, name FROM t WHERE id = ?";
    unsigned seed = (unsigned)(size_t)number;
    long long id, found;
    double amount;
    char name[64];
    MYSQL_BIND in = {.buffer_type = MYSQL_TYPE_LONGLONG, .buffer = &id};
    MYSQL_BIND out[] = {{.buffer_type = MYSQL_TYPE_LONGLONG, .buffer = &found},
                        {.buffer_type = MYSQL_TYPE_DOUBLE, .buffer = &amount},
                        {.buffer_type = MYSQL_TYPE_STRING, .buffer = name, .buffer_length = sizeof name}};
    MYSQL_STMT *statement = mysql_stmt_init(connected());
    check(!mysql_stmt_prepare(statement, sql, strlen(sql)) && !mysql_stmt_bind_param(statement, &in), "not prepared");
    for (;; answered++) {
        id = 1 + rand_r(&seed) % rows;
        check(!mysql_stmt_execute(statement) && !mysql_stmt_bind_result(statement, out), "not executed");
        check(!mysql_stmt_fetch(statement) && found == id && mysql_stmt_fetch(statement) == MYSQL_NO_DATA, "a wrong answer");
    }
}

static double queries_a_second(size_t clients) {
    for (size_t client = 0; client < clients; client++) {
        pthread_t thread;
        check(!pthread_create(&thread, NULL, ask, (void *)client), "no thread");
    }
    sleep(1);
    double began = now(), before = answered;
    sleep(2);
    return (answered - before) / (now() - began);
}

static double seconds_of_all_rows(void) {
    MYSQL *mysql = connected();
    double began = now();
    check(!mysql_query(mysql, "SELECT id, amount, name FROM t"), "no result");
    for (MYSQL_RES *result = mysql_use_result(mysql); mysql_fetch_row(result);) rows--;
    check(rows == 0, "another number of rows");
    return now() - began;
}

int main(int count, char **arguments) {
    check(count == 4 && !mysql_library_init(0, NULL, NULL), "usage: wire PORT ROWS CLIENTS");
    port = atoi(arguments[1]);
    rows = atol(arguments[2]);
    int clients = atoi(arguments[3]);
    printf("%f\n", clients ? queries_a_second(clients) : seconds_of_all_rows());
    fflush(stdout);
    _exit(0);
}
