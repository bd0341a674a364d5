-- Builds the globals of a script, and runs it. The script can change any global, so the functions here use
-- only locals. A native function gets a list of values as one table, because mlua can refer to only a few
-- thousand values at once.
local native, null, script = ...
local error, pcall, xpcall, rawget, select, tonumber, tostring, type, unpack =
    error, pcall, xpcall, rawget, select, tonumber, tostring, type, unpack
local floor, modf, find, format, match, sub, upper =
    math.floor, math.modf, string.find, string.format, string.match, string.sub, string.upper

local function list(...)
    return { n = select("#", ...), ... }
end

-- These reach files or the console, load bytecode, or run code without the check of the time limit.
dofile, loadfile, print, load, loadstring, newproxy, coroutine, string.gfind = nil

-- An error that aborts the transaction is raised again.
local function catch(handler, ok, ...)
    if ok then
        return true, ...
    end
    native.check()
    local raised = ...
    if type(raised) == "userdata" then
        raised = match(tostring(raised), "[^\n]*")
    end
    return false, (handler(raised))
end

local function text_of(raised)
    return type(raised) == "table" and rawget(raised, "err") or raised
end

function _G.pcall(...)
    return catch(text_of, pcall(...))
end

-- Lua's own xpcall could run the handler inside the check of the time limit, where nothing interrupts it.
function _G.xpcall(work, handler)
    return catch(handler, pcall(work))
end

-- The length of a wider range overflows in Lua 5.1.5 (CVE-2025-46817).
function _G.unpack(values, ...)
    local first, last = ...
    first, last = tonumber(first or 1), tonumber(last or #values)
    if not (first > -2 ^ 30 and first < 2 ^ 30 and last > -2 ^ 30 and last < 2 ^ 30) then
        error("too many results to unpack", 2)
    end
    return unpack(values, ...)
end

-- LIMIT: the matcher recurses for the items of a pattern, and does not check its stack.
for _, name in ipairs({ "find", "match", "gmatch", "gsub" }) do
    local original = string[name]
    string[name] = function(text, pattern, ...)
        local _, is_plain = ...
        if type(pattern) == "string" and #pattern > 32768 and not (name == "find" and is_plain) then
            error("the pattern is longer than 32768 bytes", 2)
        end
        return original(text, pattern, ...)
    end
end

function math.random(low, high)
    local fraction = native.random()
    if not low then
        return fraction
    elseif not high then
        low, high = 1, low
    end
    low, high = modf(low), (modf(high))
    if low > high then
        error("the interval of math.random is empty", 2)
    end
    return floor(fraction * (high - low + 1)) + low
end

function math.randomseed(seed)
    native.random(seed + 0)
end

bit = {}
local arities = { tobit = 1, bnot = 1, bswap = 1, lshift = 2, rshift = 2, arshift = 2, rol = 2, ror = 2 }
for name, operands in pairs(arities) do
    bit[name] = function(a, b)
        return native.bit(name, a, operands == 1 and 0 or b)
    end
end
for _, name in ipairs({ "band", "bor", "bxor" }) do
    bit[name] = function(first, ...)
        local result, others = native.bit("tobit", first, 0), list(...)
        for index = 1, others.n do
            result = native.bit(name, result, others[index])
        end
        return result
    end
end

function bit.tohex(number, digits)
    local hex = format("%08x", native.bit("tobit", number, 0) % 2 ^ 32)
    digits = native.bit("tobit", digits or 8, 0)
    if digits < 0 then
        hex, digits = upper(hex), -digits
    end
    return digits < 8 and sub(hex, 9 - digits) or hex
end

cjson = { encode = native.encode_json, decode = native.decode_json, null = null }

cmsgpack = {
    pack = function(...)
        return native.pack(list(...))
    end,
    unpack = function(packed)
        local values = native.unpack(packed)
        return unpack(values, 1, values.n)
    end,
}

redis = {
    call = function(...)
        local reply, has_failed = native.command(list(...))
        if has_failed then
            error(reply)
        end
        return reply
    end,
    pcall = function(...)
        return (native.command(list(...)))
    end,
    -- The first word of an error is its code.
    error_reply = function(text)
        text = match(text, "^%-?(.*)")
        return { err = find(text, " ", 1, true) and text or "ERR " .. text }
    end,
    status_reply = function(text)
        return { ok = text .. "" }
    end,
    sha1hex = native.sha1,
    setresp = native.set_version,
    -- A tenant does not write to the server's log.
    log = function() end,
    LOG_DEBUG = 0, LOG_VERBOSE = 1, LOG_NOTICE = 2, LOG_WARNING = 3,
    -- The effects of a script are always replicated.
    replicate_commands = function()
        return true
    end,
    REDIS_VERSION = "7.2.0", REDIS_VERSION_NUM = 0x070200,
}
server = redis

setmetatable(_G, {
    __index = function(_, name)
        error("Script attempted to access nonexistent global variable '" .. tostring(name) .. "'", 2)
    end,
    __newindex = function(_, name)
        error("Script attempted to create global variable '" .. tostring(name) .. "'", 2)
    end,
})

local has_returned, result = xpcall(script, list)
return has_returned, result
